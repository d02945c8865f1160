package log

import (
	"flag"
	"os"
	"testing"

	"go.uber.org/goleak"
)

// long is set by make test-long, which runs every campaign in full.
var long = os.Getenv("MILLRACE_TEST_LONG") != ""

func TestMain(m *testing.M) {
	if !long { // a seeded sample of each model's histories; the command line overrides it
		for name, value := range map[string]string{"rapid.checks": "25", "rapid.seed": "1"} {
			if err := flag.Set(name, value); err != nil {
				panic(err)
			}
		}
	}
	goleak.VerifyTestMain(m)
}
