package raftgroup

import (
	"testing"

	"github.com/hashicorp/raft"
)

// request returns an AppendEntries of a term, with entries of ten bytes after the entry previous.
func request(term, previous uint64, entries int) *raft.AppendEntriesRequest {
	args := &raft.AppendEntriesRequest{Term: term, PrevLogEntry: previous, PrevLogTerm: 1, LeaderCommitIndex: previous}
	for i := range uint64(entries) {
		args.Entries = append(args.Entries, &raft.Log{Index: previous + 1 + i, Term: 1, Data: make([]byte, 10)})
	}
	return args
}

func TestBatchTakesTheRequestsThatFollowWithoutAGap(t *testing.T) {
	otherHistory := request(2, 12, 2)
	otherHistory.PrevLogTerm = 2
	wide := batchLimits{Entries: 100, Bytes: 1000}

	cases := map[string]struct {
		waiting      []*raft.AppendEntriesRequest
		limits       batchLimits
		last, commit uint64
	}{
		"alone":           {nil, wide, 12, 10},
		"out of order":    {[]*raft.AppendEntriesRequest{request(2, 14, 2), request(2, 12, 2)}, wide, 16, 14},
		"gap":             {[]*raft.AppendEntriesRequest{request(2, 13, 2)}, wide, 12, 10},
		"another leader":  {[]*raft.AppendEntriesRequest{request(3, 12, 2)}, wide, 12, 10},
		"another history": {[]*raft.AppendEntriesRequest{otherHistory}, wide, 12, 10},
		"entries":         {[]*raft.AppendEntriesRequest{request(2, 12, 2), request(2, 14, 2)}, batchLimits{Entries: 5, Bytes: 1000}, 14, 12},
		"bytes":           {[]*raft.AppendEntriesRequest{request(2, 12, 2), request(2, 14, 2)}, batchLimits{Entries: 100, Bytes: 59}, 14, 12},
	}

	for name, c := range cases {
		var queue arrivalQueue
		for _, waiting := range c.waiting {
			queue.Add(waiting)
		}

		merged := queue.Take(queue.Add(request(2, 10, 2)), 10, c.limits).Request
		last := merged.PrevLogEntry + uint64(len(merged.Entries))
		if last != c.last || merged.Entries[len(merged.Entries)-1].Index != last || merged.LeaderCommitIndex != c.commit {
			t.Errorf("%s: the batch ends at %d and commits %d, want %d and %d", name, last, merged.LeaderCommitIndex, c.last, c.commit)
		}
	}
}

func TestRequestIsTakenOnceAndOnlyAfterItsPredecessor(t *testing.T) {
	var queue arrivalQueue
	limits := batchLimits{Entries: 100, Bytes: 1000}
	first := queue.Add(request(2, 10, 2))
	second := queue.Add(request(2, 12, 2))

	if queue.Take(second, 11, limits) != nil {
		t.Fatal("a request was taken before the log had its previous entry")
	}

	batch := queue.Take(first, 10, limits)
	if queue.Take(second, 12, limits) != nil || queue.Remove(second) {
		t.Error("a request is in a batch and in the queue")
	}

	batch.Finish(batchOutcome{Response: &raft.AppendEntriesResponse{Success: true}})
	if len(first.outcome) != 1 || len(second.outcome) != 1 {
		t.Error("a request of the batch has no outcome")
	}
}
