//go:build realstories

package process

import (
	"cmp"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/stories"
	"github.com/millrace/millrace/internal/testing/stories/story"
)

// The load writes at most 24,000 records a second, so the 15 million of this many kills take over ten minutes.
var killsFlag = flag.Int("kills", 150, "how often TestSoak kills brokers")

// TestSoak is what make soak runs.
func TestSoak(t *testing.T) {
	const needsDrivers = false

	ctx, isPlayer := isolate(t, needsDrivers)
	if !isPlayer {
		return
	}

	seed := cmp.Or(*seedFlag, uint64(time.Now().UnixNano())%1_000_000_000)
	text, err := story.Soak(seed, *killsFlag, *rttFlag)
	must(t, err)

	t.Logf("seed %d, with %d kills", seed, *killsFlag)
	options := stories.Options{LeavesNothingOut: true, StopAt: stories.AnyRule}
	playStory(ctx, t, installPrograms(t, needsDrivers), fmt.Sprint("soak-", seed), text, options)
}
