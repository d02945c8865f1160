package grouptext

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/millrace/millrace/client"
)

func TestAge(t *testing.T) {
	for d, want := range map[time.Duration]string{
		-1: "?", 0: "0s", 450 * time.Millisecond: "0.4s", 9999 * time.Millisecond: "9.9s", time.Minute - 1: "59s",
		185 * time.Second: "3m05s", time.Hour: "1h00m", 51 * time.Hour: "2d03h",
	} {
		if got := Age(d); got != want {
			t.Errorf("%s is %s, want %s", d, got, want)
		}
	}
}

func TestShortIDs(t *testing.T) {
	const tail = "-1111-2222-3333-444444444444"
	want := map[string]string{
		"app-0a1b2c3d" + tail: "0a1b2c3d", "chosen-by-hand": "chosen-by-hand",
		"kNElvpTxSUpOjr5lGH2Kbg==": "kNElvpTx", "wAr_hlh9XjeLH4F5D4o1kQ": "wAr_hlh9",
		"a-ffffffff" + tail: "a-ffffffff" + tail, "b-ffffffff" + tail: "b-ffffffff" + tail,
	}
	var members []client.GroupMember
	for id := range want {
		members = append(members, client.GroupMember{ID: id})
	}
	if got := ShortIDs(members); !maps.Equal(got, want) {
		t.Error(got)
	}
}

func TestTopics(t *testing.T) {
	for text, want := range map[string]string{
		"a, b":                  "[{a []} {b []}]",
		"7,a:0,2-4,b,9":         "[{7 []} {a [0 2 3 4]} {b []} {9 []}]",
		"a:1,2:3":               "[{a [1]} {2 [3]}]",
		"a,,b":                  `"a,,b" has a topic without a name`,
		"a:":                    `"" is no partition of topic "a"`,
		"a:-1":                  `"-1" is no partition of topic "a"`,
		"a:0,3-1":               `"3-1" is no partition of topic "a"`,
		"a:0-2147483647":        `"a:0-2147483647" names more than 1000000 partitions`,
		"a:0,99999999999999999": `"99999999999999999" is no partition of topic "a"`,
	} {
		topics, err := ParseTopics(text)
		got := fmt.Sprint(topics)
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%q gives %s, want %s", text, got, want)
		}
	}
	const written = "a:0-2,4,5,7-10;b:1"
	if topics, err := ParseTopics(written); err != nil || Partitions(topics) != written {
		t.Errorf("%s comes back as %s, %v", written, Partitions(topics), err)
	}
}
