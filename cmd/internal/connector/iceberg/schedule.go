package iceberg

import "time"

const (
	// sweepInterval is how often a writer looks for files that others have left.
	sweepInterval = time.Hour
	// linger lets records that were sent together, to several partitions, get into one commit.
	linger = 500 * time.Millisecond
)

// schedule says what a writer has to do. Each of its times is zero before the first such event.
type schedule struct {
	interval time.Duration

	batchBegan            time.Time
	lastCommit            time.Time
	lastUpkeep, lastSweep time.Time
}

// isCommitDue decides for a batch that is not full. behind says that more records can be read at once.
func (s schedule) isCommitDue(now time.Time, behind bool) bool {
	age := now.Sub(s.batchBegan)
	if age >= s.interval {
		return true
	}

	// After a start or a quiet time, the first rows need not wait.
	return !behind && age >= linger && now.Sub(s.lastCommit) >= s.interval
}

// isUpkeepDue decides for a writer without a batch. Each commit is followed by upkeep anyway.
func (s schedule) isUpkeepDue(now time.Time, behind bool) bool {
	return !behind && now.Sub(s.lastUpkeep) >= s.interval
}

func (s schedule) isSweepDue(now time.Time) bool { return now.Sub(s.lastSweep) >= sweepInterval }

// lag returns by how much more than the commit interval a table is older than its topic.
func (s schedule) lag(now, completeAt time.Time) time.Duration {
	return max(0, now.Sub(completeAt)-s.interval)
}
