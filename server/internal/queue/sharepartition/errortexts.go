package sharepartition

import (
	"sync/atomic"

	"github.com/millrace/millrace/server/internal/queue/sharestate"
)

const (
	// maxErrorBytes bounds the errors that wait for their dead letters on a broker.
	maxErrorBytes = 16 << 20
	// errorOverhead is about what an error takes beside its text.
	errorOverhead = 64
)

// HandlerError is a worker's reason for the failure of consecutive records.
type HandlerError struct {
	First, Last int64
	Text        string
}

// errorTexts holds the errors of a Partition's archiving records until their letters are written. They
// are not stored. It allocates nothing before the first one.
type errorTexts struct {
	byOffset map[int64]string
	total    *atomic.Int64 // the bytes of all Partitions
}

// add keeps a text, and reports false if the broker has no room for it.
func (e *errorTexts) add(offset int64, text string) bool {
	size := int64(len(text) + errorOverhead)
	if e.total.Add(size) > maxErrorBytes {
		e.total.Add(-size)
		return false
	}

	if e.byOffset == nil {
		e.byOffset = map[int64]string{}
	}
	e.byOffset[offset] = text
	return true
}

// of returns a copy of the texts of some records.
func (e *errorTexts) of(records []sharestate.Returned) map[int64]string {
	if len(e.byOffset) == 0 {
		return nil
	}

	texts := map[int64]string{}
	for _, r := range records {
		texts[r.Offset] = e.byOffset[r.Offset]
	}
	return texts
}

func (e *errorTexts) remove(offset int64) {
	text, found := e.byOffset[offset]
	if !found {
		return
	}

	e.total.Add(-int64(len(text) + errorOverhead))
	delete(e.byOffset, offset)
	if len(e.byOffset) == 0 {
		e.byOffset = nil // a map keeps its memory
	}
}

func (e *errorTexts) removeAll() {
	for offset := range e.byOffset {
		e.remove(offset)
	}
}

// keepErrors keeps the errors of the records that an acknowledgment has just made dead.
func (p *Partition) keepErrors(reasons []HandlerError) {
	for _, reason := range reasons {
		for offset := reason.First; offset <= reason.Last; offset++ {
			if !p.state.IsArchiving(offset) {
				continue
			}
			if !p.errors.add(offset, reason.Text) {
				p.warnLimited("dead letters lack their workers' errors, since 16 MiB of those wait on this broker; see: millrace doctor")
				return
			}
		}
	}
}

// dropErrors forgets the errors of those records that have their letters now.
func (p *Partition) dropErrors(records []sharestate.Returned) {
	for _, r := range records {
		if !p.state.IsArchiving(r.Offset) {
			p.errors.remove(r.Offset)
		}
	}
}

// errorMessage returns what a dead letter says of its record's failure. text is the worker's, or empty.
func errorMessage(cause sharestate.Cause, text string) string {
	switch {
	case text != "":
		return text
	case cause == sharestate.Rejected:
		return "a worker rejected the record"
	}
	return "the record reached share.delivery.count.limit"
}
