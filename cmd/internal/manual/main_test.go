package manual

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/testing/testbinary"
)

// root is the top directory of the repository.
const root = "../../.."

// TestMain lets the test binary act as millrace when it is called by that name, which saves
// linking a second binary.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "millrace" {
		os.Exit(cli.Main(os.Args[1:], app.System()))
	}
	testbinary.HideProfiles()
	os.Exit(m.Run())
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
