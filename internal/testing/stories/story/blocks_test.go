package story

import (
	"strings"
	"testing"
)

func TestBlocksAreWrittenOut(t *testing.T) {
	story, err := Parse(`begin with 3 brokers
for each b of 1 2
  meanwhile
    run "cluster events $FOUND"
  end
  repeat 2 times
    hang the disks of brokers $b
  end
  cease
end`)
	if err != nil {
		t.Fatal(err)
	}

	const round = "meanwhile\nrun \"cluster events $FOUND\"\nend\nhang the disks of brokers B\nhang the disks of brokers B\ncease\n"
	want := "begin with 3 brokers\n" + strings.ReplaceAll(round, "B", "1") + strings.ReplaceAll(round, "B", "2")
	if story.String() != want {
		t.Errorf("the story reads:\n%s", story)
	}
}

func TestFaultsNeedTheirSituation(t *testing.T) {
	for text, want := range map[string]string{
		"repeat 2 times\nwait 1s":             "line 2: the block has no end",
		"repeat 2 times\nkill brokers 1\nend": "line 3: cannot kill brokers 1: broker 1 is down",
		"end":                                 "no block has begun",
		"meanwhile\nwait 1s\nend":             `and later "cease"`,
		"meanwhile\nexpect brokers 1 to run":  "cannot be done meanwhile",
		`expect brokers 1 to log "("`:         "missing closing )",
		"note the gap as calm":                "no load of records runs",

		"kill brokers 2\nlet broker 1 be the leader of the metadata": "brokers 1 and 2 are not alike",
		"kill brokers 2\nrestore the snapshots of brokers 2":         "there is no snapshot",
	} {
		_, err := Parse("begin with 3 brokers\n" + text)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q gives the error %v, want one with %q", text, err, want)
		}
	}
}
