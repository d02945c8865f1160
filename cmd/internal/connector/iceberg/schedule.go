package iceberg

import "time"

const (
	// sweepInterval is how often a writer looks for files that others have left.
	sweepInterval = time.Hour
	// sweepAfterTrouble is how soon it looks after upkeep has failed.
	sweepAfterTrouble = 5 * time.Minute
	// linger lets records that were sent together, to several partitions, get into one commit.
	linger = 500 * time.Millisecond
)

// task is what a writer does next.
type task int

const (
	readOn task = iota
	// commitFull is within a backlog, whose rest does not then wait for an interval.
	commitFull
	commitOnTime
	// keepUpOnly is for an idle table. Upkeep also follows each commit.
	keepUpOnly
)

// situation is what a task depends on, beside the time.
type situation struct {
	hasBatch bool
	// isBehind says that more records can be read at once.
	isBehind bool
}

// schedule says what a writer has to do. Each of its times is zero at first.
type schedule struct {
	interval time.Duration

	batchBegan       time.Time
	lastCommitOnTime time.Time
	lastUpkeep       time.Time
	nextSweep        time.Time
}

func (s schedule) next(now time.Time, is situation) task {
	if !is.hasBatch {
		if !is.isBehind && now.Sub(s.lastUpkeep) >= s.interval {
			return keepUpOnly
		}
		return readOn
	}

	age := now.Sub(s.batchBegan)
	switch {
	case age >= s.interval:
		return commitOnTime
	case !is.isBehind && age >= linger && now.Sub(s.lastCommitOnTime) >= s.interval:
		// After a start or a quiet time, the first rows need not wait.
		return commitOnTime
	}
	return readOn
}

func (s *schedule) sweepBy(latest time.Time) {
	if latest.Before(s.nextSweep) {
		s.nextSweep = latest
	}
}
