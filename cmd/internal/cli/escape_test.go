package cli

import (
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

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
