package structure

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
)

// absentFromMacOS matches common constructs that the tools of macOS lack, by what they need.
var absentFromMacOS = map[string]*regexp.Regexp{
	"a make after 3.81": regexp.MustCompile(`^\.(ONESHELL|SHELLFLAGS|RECIPEPREFIX)|^\w+ *(!=|::=)|^undefine |: private |&:|\$\((file|let|intcmp) `),
	"a bash after 3.2":  regexp.MustCompile(`\b(mapfile|readarray|coproc|globstar|wait -n|(declare|local) -[Ang])\b|\$\{\w+(,,|\^\^)|\|&|&>>`),
	"GNU's tools":       regexp.MustCompile(`(^|[\s(@])(nproc|sha256sum|flock|setsid|timeout \d|sed -i|grep -\w*P|stat -c|date -d|head -n -)`),
}

func TestBuildNeedsOnlyWhatMacOSHas(t *testing.T) {
	for _, name := range []string{"Makefile", "testdata/scripts/build", "testdata/scripts/race-exec", "testdata/scripts/simulate"} {
		text, err := fs.ReadFile(os.DirFS(root), name)
		if err != nil {
			t.Fatal(err)
		}

		for i, line := range strings.Split(string(text), "\n") {
			for need, construct := range absentFromMacOS {
				if construct.MatchString(line) {
					t.Errorf("%s:%d: %q needs %s, and so fails on macOS", name, i+1, construct.FindString(line), need)
				}
			}
		}
	}
}
