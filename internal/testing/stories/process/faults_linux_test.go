//go:build realstories

package process

import (
	"flag"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/stories"
	"github.com/millrace/millrace/internal/testing/stories/faults"
	"github.com/millrace/millrace/internal/testing/stories/story"
)

var (
	onlyFlag = flag.String("only", "", "the ids of the faults that TestFaults plays, such as C1,N3")
	rttFlag  = flag.Duration("rtt", 4*time.Millisecond, "the round trip between brokers in TestFaults, which makes them pipeline; 0 adds no delay")
)

// TestFaults is what make chaos runs. It plays one story at a time, since they measure times.
func TestFaults(t *testing.T) {
	const needsDrivers = false

	chosen, err := faults.Choose(*onlyFlag)
	must(t, err)

	ctx, isPlayer := isolate(t, needsDrivers)
	if !isPlayer {
		return
	}

	programs := installPrograms(t, needsDrivers)
	var failed []string
	for _, fault := range chosen {
		must(t, ctx.Err())

		if !playStory(ctx, t, programs, fault.Name, withRoundTrip(fault.Story), stories.Options{LeavesNothingOut: true}) {
			failed = append(failed, fault.ID)
		}
	}

	if len(failed) > 0 {
		t.Errorf("%d of %d stories have failed: %v", len(failed), len(chosen), failed)
	}
}

// withRoundTrip gives a story's links the delay of -rtt, and requires that the brokers then pipeline.
func withRoundTrip(text story.Story) story.Story {
	if *rttFlag == 0 || text.Has(story.NoDelay) {
		return text
	}

	var brokers []int
	for _, step := range text {
		brokers = append(brokers, step.Newcomers()...)
	}

	opening := story.Step{Kind: story.RoundTrip, Duration: *rttFlag}
	pipelined := story.Step{Kind: story.ExpectMetrics, Brokers: brokers, Text: "replication_pipelined_requests_total >= 1"}
	return slices.Concat(story.Story{opening}, text, story.Story{pipelined})
}
