package configkeys

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/rules"
)

var update = flag.Bool("update", false, "write keys.txt anew")

// TestReferenceKeys holds keys.txt to the reference page, which a test of package configs holds to
// the tables of the broker.
func TestReferenceKeys(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/configuration.md")
	if err != nil {
		t.Fatal(err)
	}
	code := regexp.MustCompile("`([^`]+)`")
	var want strings.Builder
	scope := ""
	for line := range strings.Lines(string(page)) {
		if strings.HasPrefix(line, "## ") {
			scope = map[string]string{"## Topic keys\n": "topic", "## Broker keys\n": "broker"}[line]
		}
		if scope == "" || !strings.HasPrefix(line, "| `") {
			continue
		}
		cells := strings.Split(line, " | ") // key, type, default, values, when it is set
		name, change := strings.Trim(cells[0], "|` "), "alterable"
		if cells[4] == "at start" || name == "millrace.durability" {
			change = "fixed"
		}
		fmt.Fprintf(&want, "%s %s %s %s", scope, name, cells[1], change)
		if cells[1] == "boolean" {
			want.WriteString(" true false")
		}
		for _, value := range code.FindAllStringSubmatch(cells[3], -1) {
			want.WriteString(" " + value[1])
		}
		want.WriteString("\n")
	}
	if *update {
		err = os.WriteFile("keys.txt", []byte(want.String()), 0o644)
	} else if table != want.String() {
		t.Error("keys.txt is out of date; run: go test ./cmd/internal/configkeys -update")
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestPlain(t *testing.T) {
	for pair, want := range map[string]string{
		"retention.ms=7d":                           "604800000",
		"retention.ms= 1d 12h ":                     "129600000",
		"retention.ms=1.5h":                         "5400000",
		"retention.ms=010":                          "010",
		"retention.ms=-1":                           "-1",
		"retention.ms=soon":                         "soon",
		"log.retention.hours=2w":                    "336",
		"retention.bytes=1GB":                       "1000000000",
		"retention.bytes=1.1 gib":                   "1181116006",
		"segment.bytes=512MiB":                      "536870912",
		"millrace.disk.reserve=2GB":                 "2000000000",
		"millrace.scrub.rate=8MB/s":                 "8000000",
		"log.cleaner.io.max.bytes.per.second=1.3E8": "1.3E8",
		"min.cleanable.dirty.ratio=0.5d":            "0.5d",
		"broker.rack=1d":                            "1d",

		"log.retention.hours=90m":          "!not a whole number of hours",
		"retention.ms=0.5ms":               "!not a whole number of milliseconds",
		"retention.bytes=0.5B":             "!not a whole number of bytes",
		"retention.ms=1GB":                 "!that is a size",
		"retention.bytes=5m":               "!that is a time",
		"retention.ms=1M":                  "!want a time",
		"retention.ms=-1d":                 "!want a time",
		"retention.ms=1h30":                "!want a time",
		"retention.ms=1,5h":                "!want a time",
		"retention.bytes=1GB/s":            "!want a size",
		"retention.bytes=1GB5MB":           "!want a size",
		"retention.bytes=9000000000TB":     "!too large",
		"max.connection.creation.rate=1kB": "!without a unit",
	} {
		key, value, _ := strings.Cut(pair, "=")
		got, err := Plain(key, value)
		if why, fails := strings.CutPrefix(want, "!"); fails && (err == nil || !strings.Contains(err.Error(), why)) || !fails && (got != want || err != nil) {
			t.Errorf("%s: got %q, %v; want %s", pair, got, err, want)
		}
	}
}

func TestHuman(t *testing.T) {
	for pair, want := range map[string]string{
		"retention.ms=604800000": "7d", "retention.ms=129600001": "1d12h1ms", "log.retention.hours=168": "7d",
		"retention.ms=-1": "no limit", "flush.ms=9223372036854775807": "no limit", "local.retention.ms=-2": "",
		"segment.ms=5": "5ms", "retention.bytes=5": "5B", "num.partitions=5000": "", "log.roll.hours=9223372036854775806": "",
		"segment.bytes=1073741824": "1GiB", "retention.bytes=1500000000": "1500MB", "max.message.bytes=1048588": "~1MiB",
		"millrace.scrub.rate=8388608": "8MiB/s",
	} {
		key, value, _ := strings.Cut(pair, "=")
		got := Human(key, value)
		if got != want {
			t.Errorf("%s: got %q, want %q", pair, got, want)
		}
		if back, _ := Plain(key, got); rules.HasUnit(got) && back != value {
			t.Errorf("%s is shown as %s, which reads as %s", pair, got, back)
		}
	}
	if got := Human("log.cleaner.io.max.bytes.per.second", "1.34217728E8"); got != "128MiB/s" {
		t.Errorf("a double: got %q", got)
	}
}
