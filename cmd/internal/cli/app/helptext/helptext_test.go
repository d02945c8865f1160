package helptext

import (
	"os/exec"
	"strings"
	"testing"
)

func TestLayout(t *testing.T) {
	tests := []struct{ name, got, want string }{
		{"paragraphs", Prose("one two\nthree four five\n\nsix", "prog", 14), "one two three\nfour five\n\nsix"},
		{"list", Prose("Kinds:\n  a    one two\n       three four\n  bb   five\n- six seven eight nine", "prog", 20),
			"Kinds:\n  a    one two three\n       four\n  bb   five\n- six seven eight\n  nine"},
		{"command in prose", Prose("Type:\n  prog run --all --quickly\n  prog end", "prog", 20),
			"Type:\n  prog run --all \\\n    --quickly\n  prog end"},
		{"long word", Prose("a unbreakable b", "prog", 5), "a\nunbreakable\nb"},
		{"narrow column", Row("  --a-rather-long-flag   ", "one two", 40), "  --a-rather-long-flag\n          one two"},
		{"usage", Usage("prog run [-p PARTITION]... {--to A | --cancel}", 30), "  prog run [-p PARTITION]...\n      {--to A | --cancel}"},
		{"flag with value", Examples("  prog run --key value -y", 20, true), "  prog run \\\n    --key value -y"},
		{"comment", Examples("  prog run   # does a lot of things", 20, true), "  # does a lot of\n  # things\n  prog run"},
		{"no backslashes", Examples("  prog run --key value -y", 20, false), "  prog run --key value -y"},
	}
	for _, test := range tests {
		if test.got != test.want {
			t.Errorf("%s: got\n%s\nwant\n%s", test.name, test.got, test.want)
		}
	}
}

// TestExamplesMeanTheSame lets a shell read an example at many widths.
func TestExamplesMeanTheSame(t *testing.T) {
	const example = `  printf '[%s]' -f '%p  %o # \' "a \" b" c\ d e#f --last 1 \
    --more 'x y' z | cat
  printf '[%s]\n' again and again   # it's a comment`
	shell := func(script string) string {
		out, err := exec.Command("sh", "-ec", script).CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s\n%s", err, out, script)
		}
		return string(out)
	}
	var script strings.Builder
	const widths = 70
	for width := range widths {
		script.WriteString(Examples(example, width, true) + "\n")
	}
	if got, once := shell(script.String()), shell(example); got != strings.Repeat(once, widths) {
		t.Errorf("got\n%s\nwant each time\n%s", got, once)
	}
}
