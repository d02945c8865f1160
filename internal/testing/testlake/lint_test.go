//go:build external

package testlake

import "testing"

func TestExternalPythonPassesLinters(t *testing.T) {
	for _, args := range [][]string{
		{"-m", "ruff", "format", "--diff", "."},
		{"-m", "ruff", "check", "."},
		{"-m", "mypy", "."},
	} {
		linter, err := pythonCommand([]string{"linters.txt", "readers.txt"}, args...)
		if err != nil {
			t.Fatal(err)
		}

		out, err := linter.CombinedOutput()
		if err != nil {
			t.Errorf("%v: %v\n%s", args, err, out)
		}
	}
}
