package coordinator

import (
	"github.com/millrace/millrace/segment"
)

// RecordOverhead bounds the bytes that a record takes in a batch beside its key and value.
const RecordOverhead = 32

// Steps queues the records of a group that changes its memory first and responds when they are
// durable. The caller holds the shard's lock. The zero value is ready for use.
type Steps struct {
	// Records belong to the current step.
	Records  []segment.Record
	inFlight int
}

// Size bounds the bytes of the current step in a batch.
func (s *Steps) Size() (n int) {
	for _, r := range s.Records {
		n += RecordOverhead + len(r.Key) + len(r.Value)
	}
	return n
}

// Flush queues the current step as one write, so that its records reach the log together.
func (s *Steps) Flush(shard *Shard) {
	records, size := s.Records, s.Size()
	if len(records) == 0 {
		return
	}
	s.Records = nil
	s.inFlight++
	shard.Enqueue(&Write{
		Applied: true, Size: size,
		Records: func() []segment.Record { return records },
		Done:    func(error) { s.inFlight-- },
	})
}

// AfterDurable calls respond once the flushed steps are durable, or with the failure that makes the
// shard drop its state. Without any in flight, it does not wait for the writes of other groups.
func (s *Steps) AfterDurable(shard *Shard, respond func(error)) {
	if s.inFlight == 0 {
		respond(nil)
		return
	}
	shard.AfterDurable(respond)
}
