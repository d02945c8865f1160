//go:build bugsearch

package copycheck

import (
	"errors"
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/millrace/millrace/internal/planted"
)

const (
	// enoughForBugs is the number of seeds within which every planted bug must be found.
	enoughForBugs = 60
	// seedsAtOnce keeps the processor busy, since a story mostly waits.
	seedsAtOnce = 4
)

// A symptom is how a planted bug must show: in which stories, and as which difference.
type symptom struct {
	canShowIn func(Story) bool
	kinds     []kind
}

var symptoms = map[string]symptom{
	planted.NameNoDeletionFence: {uses("undelete"), []kind{missingTail}},
	planted.NameNoOffsetRewind:  {uses("start-mirror", "rewind"), []kind{groupOffset}},
	planted.NameNoLastACLPass:   {uses("promote"), []kind{acl, quota}},
	planted.NameNoRestoreFilter: {restoresAcrossErasure, []kind{erasedRecord}},
	planted.NameNoLostRange:     {trimsBehindMirror, []kind{lostRange, lostTail}},
}

// uses returns a function that reports whether a story has all of some operations.
func uses(names ...string) func(Story) bool {
	return func(story Story) bool {
		for _, name := range names {
			if !slices.ContainsFunc(story, func(s step) bool { return s.operation.name == name }) {
				return false
			}
		}
		return true
	}
}

// trimsBehindMirror reports whether a story trims a topic while the mirror is stopped, and has copies
// that keep trimmed records.
func trimsBehindMirror(story Story) bool {
	now := newSituation()
	for _, s := range story {
		now.take(s)
		if s.operation.name == "trim" && now.mirror == mirrorStopped {
			return keepsRecords(story[0])
		}
	}
	return false
}

// restoresAcrossErasure reports whether a story restores a snapshot of a topic that was erased from since.
func restoresAcrossErasure(story Story) bool {
	erased := map[string]bool{}
	for _, s := range story {
		switch s.operation.name {
		case "backup", "sync":
			clear(erased)
		case "erase":
			erased[s.topic] = true
		case "restore-cluster":
			if len(erased) > 0 {
				return true
			}
		case "restore-topic", "restore-as":
			if erased[s.topic] {
				return true
			}
		}
	}
	return false
}

func (s symptom) showsIn(result Result) bool {
	var violation *Violation
	return errors.As(result.Err, &violation) && len(violation.differences.only(s.kinds...)) > 0
}

// TestPlantedBugIsFound plays seeds with the bug that MILLRACE_PLANTED_BUG names, until one shows it.
// The executable of -millrace must be built with the tag plantedbug.
func TestPlantedBugIsFound(t *testing.T) {
	bug := os.Getenv(planted.Variable)
	if !planted.InCopies() || *binaryFlag == "" {
		t.Fatalf("%s=%q names no bug of the model check, or -millrace is missing; use make planted", planted.Variable, bug)
	}

	var seeds []uint64
	for seed := *seedFlag; seed < *seedFlag+enoughForBugs; seed++ {
		if symptoms[bug].canShowIn(Generate(seed, *stepsFlag)) {
			seeds = append(seeds, seed)
		}
	}

	t.Log("it can show in the seeds", seeds)
	for batch := range slices.Chunk(seeds, seedsAtOnce) {
		for i, result := range playWithBug(t, bug, batch) {
			if symptoms[bug].showsIn(result) {
				t.Logf("%s is found by seed %d: %v\n\n%s", bug, batch[i], result.Err, result.Transcript)
				return
			}
			if result.Err != nil {
				t.Logf("seed %d fails in another way: %v", batch[i], result.Err)
			}
		}
	}
	t.Errorf("%s is not found by %d seeds", bug, enoughForBugs)
}

// playWithBug plays some seeds at the same time.
func playWithBug(t *testing.T, bug string, seeds []uint64) []Result {
	results := make([]Result, len(seeds))

	var running sync.WaitGroup
	for i, seed := range seeds {
		config := Config{Binary: *binaryFlag, Dir: t.TempDir(), Environment: []string{planted.Variable + "=" + bug}}
		running.Go(func() { results[i] = Run(t.Context(), config, Generate(seed, *stepsFlag)) })
	}
	running.Wait()

	return results
}
