package cli

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

func TestEscape(t *testing.T) {
	for text, want := range map[string]string{
		"plain \\ äö 日本 👩\u200d💻 \ufffd": "plain \\ äö 日本 👩\u200d💻 \ufffd",
		"a\x1b[2J\r\n\t\x00b":            `a\x1b[2J\r\n\t\x00b`,
		"\x7f\u009b\u202e\u2066\u2028":   `\u007f\u009b\u202e\u2066\u2028`,
		"\x9b\xe2\x80":                   `\x9b\xe2\x80`,
	} {
		if got := escape(text); got != want || escape(got) != got {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
}

func TestOneLine(t *testing.T) {
	err := errors.Join(fmt.Errorf("outer: %w", errors.Join(errors.New("a"), errors.New("b\nc"))), errors.New("d"))
	if got := oneLine(err); got != "outer: a; b\nc; d" {
		t.Errorf("%q", got)
	}
}

func TestNamesAreEscapedEverywhere(t *testing.T) {
	const group = "g\x1b[2J\u009b\u202e\nforged"
	newTopic(t, "escaped", "-p", "1")
	must(t, "x\n", "produce", "escaped")
	must(t, "", "consume", "escaped", "-g", group, "-e")
	for _, format := range []string{"json", "yaml"} { // JSON is YAML
		var described struct{ Group string }
		printed := must(t, "", "group", "describe", group, "--format", format)
		if err := yaml.Unmarshal([]byte(printed), &described); err != nil || described.Group != group || strings.ContainsAny(printed, "\x1b\u009b\u202e") {
			t.Errorf("%s: %v in %q", format, err, printed)
		}
	}
	for _, args := range [][]string{
		{"group", "list"}, {"group", "describe", group}, {"group", "describe", group + "x"}, {"topic", "describe", group},
		{"consume", "escaped", "-g", group, "-o", "5"}, {"group", "seek", group, "--to", "start"},
		{"--" + group}, {"group", "delete", group}, {"group", "delete", group, "-y"},
	} {
		o := run(t, terminal("n\n"), args...)
		if all := o.out + o.err; strings.ContainsAny(all, "\x1b\u009b\u202e") || strings.Contains(all, "\nforged") || !strings.Contains(all, `\nforged`) {
			t.Errorf("%q prints %q", args, all)
		}
	}
}
