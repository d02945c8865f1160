package durability

import (
	"os"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var long = os.Getenv("MILLRACE_TEST_LONG") != ""

// sized returns the size of a campaign: the full one for make test-long, else that of its sample.
func sized(sample, full int) int {
	if long {
		return full
	}
	return sample
}
