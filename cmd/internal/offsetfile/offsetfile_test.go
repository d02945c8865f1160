package offsetfile

import (
	"fmt"
	"strings"
	"testing"
)

const described = `{
  "group": "billing",
  "members": [{"offsets": 1}],
  "offsets": [
    {"topic": "orders", "partition": 0, "committed": 12, "lag": 3},
    {"topic": "orders", "partition": 1, "committed": -1},
    {
      "topic": "users", "partition": 3, "committed": 9007199254740993
    }
  ]
}`

func inUTF16(text string, bigEndian bool) string {
	var out []byte
	for _, r := range text {
		if bigEndian {
			out = append(out, byte(r>>8), byte(r))
		} else {
			out = append(out, byte(r), byte(r>>8))
		}
	}
	return string(out)
}

func TestForms(t *testing.T) {
	const plain = "orders 0 12\nusers 3 9007199254740993\n"
	for name, row := range map[string]struct {
		text  string
		lines [2]int
	}{
		"rpk":            {plain, [2]int{1, 2}},
		"untidy":         {"# saved on Monday\n\n  orders\t0 \u00a0012 \norders 0 12\nusers 3 9007199254740993", [2]int{3, 5}},
		"Kafka":          {"orders,0,12\r\n\"users\", 3, 9007199254740993\r\n", [2]int{1, 2}},
		"several groups": {"audit,orders,0,1\nbilling,orders,0,12\n\"a,b\",users,3,1\nbilling,users,3,9007199254740993\n", [2]int{2, 4}},
		"another group":  {"audit,orders,0,12\naudit,users,3,9007199254740993\n", [2]int{1, 2}},
		"spreadsheet":    {"\ufeffOffset;Topic;Partition;\r12;orders;0;\r;;;\r9007199254740993;users;3;\r", [2]int{2, 4}},
		"UTF-16":         {inUTF16("\ufeff"+plain, true), [2]int{1, 2}},
		"describe":       {described, [2]int{5, 7}},
		"PowerShell":     {inUTF16("\ufeff"+strings.ReplaceAll(described, "\n", "\r\n"), false), [2]int{5, 7}},
	} {
		got, err := Read(strings.NewReader(row.text), "billing")
		want := []Entry{{"orders", 0, 12, row.lines[0]}, {"users", 3, 9007199254740993, row.lines[1]}}
		if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
}

func TestRefusals(t *testing.T) {
	for text, want := range map[string]string{
		"\n# nothing\n":                 "it has no offsets",
		"a 0 1\na 1\n":                  `line 2: want TOPIC PARTITION OFFSET, got "a 1"`,
		"a 0 1 234\n":                   "line 1: want TOPIC PARTITION OFFSET",
		"a,0,1,234\n":                   "line 1: want TOPIC PARTITION OFFSET",
		"a\t0\t1,234\n":                 `line 1: "1,234" is no offset`,
		"a;0;1.234\n":                   `line 1: "1.234" is no offset`,
		"a,,1\n":                        `line 1: "" is no partition`,
		"a 0 -1\n":                      `line 1: "-1" is no offset`,
		"a 2147483648 1\n":              "is no partition",
		"a:0 0 1\n":                     "is no name of a topic",
		"a 0 1\n\na 0 2\n":              `line 3: topic "a" partition 0 has offset 2 here and 1 in line 1`,
		"x,a,0,1\ny,a,0,1\n":            `2 groups, and "billing" is none`,
		inUTF16("a 0 1\n", false):       "UTF-16 without a byte order mark",
		"\xff\xfea":                     "UTF-16 that is cut off",
		"[1]":                           "not the output of group describe",
		`{"offsets": 1}`:                "not the output of group describe",
		described[:100]:                 "line 5: not one JSON document",
		described + "\n" + described:    "line 12: not one JSON document",
		`{"offsets": [{"topic": "a"}]}`: "line 1: want an object",
		`{"offsets": [{"topic": "a", "partition": 0, "committed": 1, "to": 0}]}`: "the output of group seek",
	} {
		if _, err := Read(strings.NewReader(text), "billing"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

type endless struct{}

func (endless) Read(p []byte) (int, error) { return len(p), nil }

func TestEndlessInput(t *testing.T) {
	if _, err := Read(endless{}, "g"); err == nil || !strings.Contains(err.Error(), "larger than 64 MiB") {
		t.Error(err)
	}
}
