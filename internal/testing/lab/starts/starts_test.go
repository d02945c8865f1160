package starts

import (
	"regexp"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/millrace/millrace/internal/testing/testbinary"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestMeasures(t *testing.T) {
	var out strings.Builder
	if err := run(t.Context(), testbinary.Build(t), 3, []int64{2}, &out); err != nil {
		t.Fatal(err)
	}
	if !regexp.MustCompile(`^ +3 +2( +\d+\.\d\d s){3}\n$`).MatchString(out.String()) {
		t.Errorf("the row is %q", out.String())
	}
}
