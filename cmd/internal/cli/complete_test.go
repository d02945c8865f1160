package cli

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/client"
)

// silentAddress takes connections and never answers.
func silentAddress(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return listener.Addr().String()
}

// completed is what a shell gets for a line that ends at the cursor: names, then cobra's directive.
func (u user) completed(line string) string {
	environ, args := u.split(line)
	if strings.HasSuffix(line, " ") {
		args = append(args, "")
	}
	o := runIn(u.t, u.t.Context(), environ, "", append([]string{"__completeNoDesc"}, args...)...)
	if o.code != 0 || strings.Contains(o.err, "error") {
		u.t.Errorf("%s: %+v", line, o)
	}
	return strings.Join(strings.Fields(o.out), " ")
}

func TestCompletion(t *testing.T) {
	must(t, "", "topic", "create", "tab-a", "tab-b")
	defer must(t, "", "topic", "delete", "tab-a", "tab-b", "-y")
	c, err := client.Open(t.Context(), []string{brokerAddress})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	offsets := kadm.Offsets{}
	offsets.AddOffset("tab-a", 0, 0, -1)
	for _, group := range []string{"tab-plain", "tab $(date)", "tab\n:0", "tab\x1b[2J"} {
		if err := c.Admin().Kadm().CommitAllOffsets(t.Context(), group, offsets); err != nil {
			t.Fatal(err)
		}
		defer must(t, "", "group", "delete", group, "-y")
	}
	u := newUser(t, "current: here\nprofiles:\n  here:\n    brokers: "+brokerAddress+"\n  broken:\n")
	for line, want := range map[string]string{
		"topic describe tab":                   "tab-a tab-b :4",
		"topic describe tab-a tab":             ":4",
		"topic delete tab-a tab":               "tab-b :4",
		"topic describe __c":                   "__consumer_offsets :4",
		"topic create tab":                     ":4",
		"consume tab":                          "tab-a tab-b :4",
		"consume tab-a -g tab":                 "tab-plain :4",
		"group describe tab":                   "tab-plain :4",
		"cluster partitions --topic tab-a,tab": "tab-a,tab-b :4",
		"cluster drain ":                       "1 :4",
		"cluster move tab-a --to 1,":           ":4",
		"profile use ":                         "broken here :4",
		"topic list -P h":                      "here :4",
		"topic list --format j":                "json :4",
		"topic list --timeout ":                ":4",
		"topic list --config ":                 ":0",
		"debug verify ":                        ":16",
		"topic describe -P broken tab":         ":4",

		"MILLRACE_PROFILE=broken topic describe tab":                         ":4",
		"topic describe --config DIR/absent tab":                             ":4",
		"topic describe --timeout 20ms -b " + silentAddress(t) + " tab":      ":4",
		"topic create x -c retention.ms=1d -c retention.b":                   "retention.bytes= :6",
		"topic alter tab-a --set cleanup.policy=c":                           "cleanup.policy=compact :4",
		"topic alter tab-a --delete segment.ms,retention.m":                  "segment.ms,retention.ms :4",
		"topic alter tab-a --set millrace.dur":                               ":6",
		"server -c num.part":                                                 "num.partitions= :6",
		"cluster config set num.part":                                        ":6",
		"cluster config get num.part":                                        "num.partitions :4",
		"cluster config set log.retention.ms=1d log.message.timestamp.type=": "log.message.timestamp.type=CreateTime log.message.timestamp.type=LogAppendTime :4",
	} {
		got := u.completed(line)
		// On a busy machine the broker may miss the second that completion waits.
		for deadline := time.Now().Add(time.Minute); got == ":4" && got != want && time.Now().Before(deadline); {
			got = u.completed(line)
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}
