package cli

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// newTopic creates a topic that is deleted when the test ends.
func newTopic(t *testing.T, name string, flags ...string) {
	t.Helper()
	must(t, "", append([]string{"topic", "create", name}, flags...)...)
	t.Cleanup(func() {
		if code := Main([]string{"topic", "delete", name, "-y", "-b", brokerAddress}, backgroundEnvironment()); code != 0 {
			t.Errorf("delete topic %s: exit code %d", name, code)
		}
	})
}

func sortedLines(text string) []string { return slices.Sorted(strings.Lines(text)) }

func (o outcome) expect(t *testing.T, code int, says ...string) {
	t.Helper()
	if o.code != code {
		t.Errorf("exit code %d, want %d\n%s", o.code, code, o.err)
	}
	for _, part := range says {
		if strings.Count(o.err, part) != 1 {
			t.Errorf("%q is not said once:\n%s", part, o.err)
		}
	}
}

func TestCopyThroughJSON(t *testing.T) {
	newTopic(t, "copied-from", "-p", "3", "-c", "retention.ms=-1")
	newTopic(t, "copied-to", "-p", "3", "-c", "retention.ms=-1")
	newTopic(t, "copied-small", "-p", "1", "-c", "retention.ms=-1")
	const typed = `{"partition":0,"offset":0,"timestamp":"2020-01-02T03:04:05.006Z","key":"k","value":"","headers":[{"key":"h","value":""},{"key":"h","value":null}]}
{"partition":1,"offset":0,"timestamp":"1970-01-01T00:00:00Z","key":"k","value":null,"headers":[]}
{"partition":2,"offset":0,"timestamp":"2020-01-02T03:04:05Z","key":null,"value":"/wA=","headers":[],"encoding":"base64"}
{"partition":2,"offset":1,"timestamp":"2020-01-02T03:04:05Z","key":"","value":"a\nb","headers":[]}
`
	holds := func(topic string) string {
		t.Helper()
		printed := must(t, "", "consume", topic, "-e", "-f", "ndjson")
		if diff := cmp.Diff(sortedLines(typed), sortedLines(strings.ReplaceAll(printed, `"topic":"`+topic+`",`, ""))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", topic, diff)
		}
		return printed
	}
	must(t, regexp.MustCompile(`"offset":\d,`).ReplaceAllString(typed, ""), "produce", "copied-from", "-f", "JSON")
	printed := holds("copied-from")
	must(t, printed, "produce", "copied-to", "-f", "jsonl", "--keep-partitions")
	holds("copied-to")

	run(t, printed, "produce", "copied-small", "-f", "json").expect(t, 0, "by its key", "does not have", "produced 4 records")
	run(t, `{"partition":1,"value":"x"}`, "produce", "copied-small", "-f", "json").expect(t, 1, `line 1: topic "copied-small" has no partition 1`)
	run(t, "1 a x\n1 b y\n", "produce", "copied-small", "-f", `%p %k %v\n`, "-p", "0", "-k", "c").expect(t, 0, "-p replaces", "-k replaces")
	run(t, `{"timestamp":"86400000","value":"x"}`, "produce", "copied-small", "-f", "json").expect(t, 0, "is in 1970")
	run(t, "{}\r\n", "produce", "copied-small", "-f", `%v{json}\n`).expect(t, 1, `-f '%v{json}\r\n'`)
	run(t, "a:1\r\nb:2\r\n", "produce", "copied-small", "-f", `%k:%v\n`).expect(t, 0, "CRLF")
}

func TestProduceFollowsTheTopicsLimit(t *testing.T) {
	newTopic(t, "two-megabytes", "-p", "1", "-c", "max.message.bytes=2000000")
	line := func(n int) string { return strings.Repeat("x", n) + "\n" }
	must(t, line(1_500_000), "produce", "two-megabytes")
	run(t, "a\n"+line(2_000_001)+"b\n", "produce", "two-megabytes").
		expect(t, 1, "produced 1 record", "line 2 is a record of 2000001 bytes", "max.message.bytes is 2000000")
	run(t, line(1_999_999), "produce", "two-megabytes", "-z", "none").expect(t, 1, "produced 0 records", "line 1: ")
	run(t, line(3_000_000), "produce", "two-megabytes", "-f", "%v").expect(t, 1, "produced 0 records", "input record 1 is longer")
	if got := must(t, "", "consume", "two-megabytes", "-e", "-f", `%V\n`); got != "1500000\n1\n" {
		t.Errorf("sizes:\n%s", got)
	}
	must(t, "", "topic", "alter", "two-megabytes", "-c", "max.message.bytes=2000")
	must(t, line(100_000), "produce", "two-megabytes") // it fits when it is compressed
}

func TestRejectionNamesTheRightLine(t *testing.T) {
	newTopic(t, "keyed", "-p", "1", "-c", "cleanup.policy=compact")
	run(t, `{"key":"a","value":1}`+"\n"+`{"value":2}`, "produce", "keyed", "-f", "json").
		expect(t, 1, "produced 1 record", "line 2 has no key")
	run(t, `{"key":"a","value":1}`+"\n"+`{"key":"a","value":1,"timestamp":"2200-01-01T00:00:00Z"}`, "produce", "keyed", "-f", "json").
		expect(t, 1, "produced 1 record", "line 2: ", "hint: a timestamp is further")
}
