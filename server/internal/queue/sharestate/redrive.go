package sharestate

import "github.com/millrace/millrace/internal/protocol/tags"

// IsArchiving reports whether a record is dead and waits for its letter.
func (s *State) IsArchiving(offset int64) bool {
	bucket, i, found := s.find(offset)
	return found && s.buckets[bucket][i].dead()
}

// isQueued reports whether a record is locked, waits for a retry, or was not delivered yet.
func (s *State) isQueued(offset int64) bool {
	if offset >= s.next {
		return true
	}

	i := s.lockAt(offset)
	if i < len(s.locks) && s.locks[i].First <= offset {
		return true
	}

	bucket, i, found := s.find(offset)
	return found && !s.buckets[bucket][i].dead()
}

// CheckRedrive returns what Redrive would, once the record's letter is written and the state has room.
func (s *State) CheckRedrive(offset int64) tags.RedriveOutcome {
	switch {
	case offset < s.logStart:
		return tags.OriginalGone
	case s.isQueued(offset):
		return tags.AlreadyQueued
	}
	return tags.Requeued
}

// Redrive makes a record that is done due at once, with no delivery counted. It leaves any other alone.
// The count of dead records stays, since metrics export it as a counter.
func (s *State) Redrive(offset int64) tags.RedriveOutcome {
	outcome := s.CheckRedrive(offset)
	switch {
	case outcome != tags.Requeued:
		return outcome
	case s.IsArchiving(offset):
		return tags.StillArchiving
	case s.Full():
		return tags.QueueFull
	}

	s.add(Returned{Offset: offset, Cause: Released})
	return tags.Requeued
}
