//go:build stories

package virtual

import (
	"cmp"
	"flag"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/stories/faults"
	"github.com/millrace/millrace/internal/testing/stories/story"
)

var onlyFlag = flag.String("only", "", "the ids of the faults that TestFaults plays, such as C1,N3, or all")

// quickFaults are those that TestFaults plays unless it is told others.
const quickFaults = "N1,I2,I3,M6"

// needProcesses are the kinds of steps that this stage cannot play. Under these loads, a slow sync may
// hold a mutex that another goroutine waits for, which stops the virtual clock.
var needProcesses = []story.Kind{
	story.Freeze, story.SlowDisk, story.HangDisk, story.Jitter, story.FlipBits, story.ShareCore,
	story.MountLate, story.StartStranger, story.AddFlags, story.CommandOn, story.ExpectMetrics,
}

// lightPause is the shortest pause of a load here. Virtual time has no other limit on what a story costs.
const lightPause = 100 * time.Millisecond

// lightened returns a story with lighter loads, unless it measures gaps, which the pauses would be.
func lightened(text story.Story) story.Story {
	if text.Has(story.NoteGap) {
		return text
	}

	text = slices.Clone(text)
	for i, step := range text {
		if step.Kind == story.StartRecords {
			text[i].Duration = max(step.Duration, lightPause)
		}
	}
	return text
}

// chooseFaults returns the faults of -only. With "all", those are left to make chaos that need processes.
func chooseFaults(t *testing.T) []faults.Fault {
	ids := cmp.Or(*onlyFlag, quickFaults)
	if ids == "all" {
		ids = ""
	}

	chosen, err := faults.Choose(ids)
	if err != nil {
		t.Fatal(err)
	}
	if ids != "" {
		return chosen
	}

	return slices.DeleteFunc(chosen, func(fault faults.Fault) bool {
		isLeft := fault.Story.Has(needProcesses...)
		if isLeft {
			t.Logf("%s needs make chaos", fault.Name)
		}
		return isLeft
	})
}

func TestFaults(t *testing.T) {
	for _, fault := range chooseFaults(t) {
		t.Run(fault.Name, func(t *testing.T) {
			t.Parallel()

			o := play(t.Context(), lightened(fault.Story), "")
			if o.failed() || o.Unfinished != "" || len(o.LeftOut) > 0 {
				t.Errorf("%s\nleft out: %q\n\n%s", o.verdict(), o.LeftOut, o.Log)
			}
		})
	}
}
