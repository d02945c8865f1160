package story

import (
	"slices"
	"strings"
	"testing"
)

func TestTextSurvivesParsing(t *testing.T) {
	const text = `begin with 4 brokers in racks a,b,c,-
create topic orders with 2 partitions and 3 replicas
limit the size of orders to 512KiB
start a librdkafka producer on orders/1
start a sdk consumer of orders in group billing
start a service shop on orders with seed 7
start a worker clerk of orders in group clerks
have shop flood partition 1 with 70MiB
disconnect clerk
cut brokers 1 from 2,3
set the clocks of brokers 2 off by -90s
add brokers 5
slow the syncs of brokers 3,5 to 400ms
skip 14h
`
	story, err := Parse("# A comment.\n\n" + text)
	if err != nil {
		t.Fatal(err)
	}
	if story.String() != text {
		t.Errorf("the story reads:\n%s", story)
	}
}

func TestErrorsNameTheLineAndTheFault(t *testing.T) {
	const opening = "begin with 3 brokers\n"

	for text, want := range map[string]string{
		"":                                  "the story has no cluster",
		"wait 1s":                           "line 1: cannot wait 1s: no step has begun a cluster",
		"begin with 3 brokers in racks a,b": "3 brokers need as many racks",
		opening + "wipe 2":                  "line 2: \"wipe 2\" is no step; write one of:\n\twipe the disks of brokers {brokers}",
		opening + "kill brokers 4":          "there is no broker 4",
		opening + "kill brokers 1,1":        "broker 1 is named twice",
		opening + "start brokers 1":         "broker 1 is running",
		opening + "wait soon":               `"soon" is not a time`,
		opening + "wait -1s":                "above zero",
		opening + "cut brokers 1 from 1,2":  "broker 1 is at both ends",
		opening + "write 1MiB to orders/0":  "there is no topic orders",
		opening + "write 1GB to orders/0":   `"1GB" is not a size`,
	} {
		_, err := Parse(text)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q gives the error %v, want one with %q", text, err, want)
		}
	}
}

func TestStepsNeedTheirProgram(t *testing.T) {
	const opening = `begin with 1 brokers
create topic orders with 2 partitions and 1 replicas
start a service shop on orders with seed 1
start a worker clerk of orders in group clerks
`
	for line, want := range map[string]string{
		"disconnect till": "there is no service or worker till",
		"disconnect a:b":  `"a:b" is not a name`,
		"start a service clerk on orders with seed 1": "the name clerk is taken",
		"have clerk flood partition 0 with 1MiB":      "clerk is no service",
		"have shop flood partition 2 with 1MiB":       "the last partition of orders is 1",
	} {
		_, err := Parse(opening + line)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q gives the error %v, want one with %q", line, err, want)
		}
	}
}

func TestSeedsGiveStoriesWithAllKindsOfSteps(t *testing.T) {
	// Only Soak draws the other loads, and only fixed stories have the other kinds.
	unused := slices.DeleteFunc(slices.Clone(Kinds), func(kind Kind) bool {
		return slices.Contains(slices.Concat(SecurityKinds, LoadKinds, FaultKinds, ExpectationKinds), kind)
	})
	unused = append(unused, StartRepeats, StartProjection, StartErasures)

	for seed := range uint64(100) {
		text := Generate(seed, Repertoire{}).String()
		if again := Generate(seed, Repertoire{}).String(); again != text {
			t.Fatalf("seed %d gives two stories:\n%s\n%s", seed, text, again)
		}

		story, err := Parse(text)
		if err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, text)
		}
		for _, step := range story {
			unused = slices.DeleteFunc(unused, func(kind Kind) bool { return kind == step.Kind })
		}
	}

	if len(unused) > 0 {
		t.Errorf("no story has the steps %q", unused)
	}
}

func TestShrinkKeepsOnlyWhatTheFailureNeeds(t *testing.T) {
	story, err := Parse(`begin with 3 brokers
create topic orders with 1 partitions and 3 replicas
start a sdk producer on orders/0
kill brokers 2
wait 5s
wipe the disks of brokers 2
start brokers 2
balance the cluster`)
	if err != nil {
		t.Fatal(err)
	}

	wipes := func(story Story) bool {
		return slices.ContainsFunc(story, func(s Step) bool { return s.Kind == Wipe })
	}

	const want = "begin with 3 brokers\nkill brokers 2\nwipe the disks of brokers 2\n"
	if got := Shrink(story, wipes).String(); got != want {
		t.Errorf("the story has shrunk to:\n%s", got)
	}
}
