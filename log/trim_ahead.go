package log

import "github.com/millrace/millrace/segment"

// TrimAhead applies a trim that the group has committed and this log does not hold yet, as far
// as records are applied here: for a replica that has no space for the entries before it.
// Reclaim frees the segments. A checkpoint comes first, so that no manifest has a log start that
// a crash could leave above the high watermark. The errors are those of WriteCheckpoint.
func (l *Log) TrimAhead(t segment.Trim) error {
	if l.Applied() > l.Checkpoint().Index {
		if err := l.WriteCheckpoint(); err != nil {
			return err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.trimLocked(segment.Trim{Start: min(t.Start, l.durable.HighWatermark), Through: min(t.Through, l.durable.Index)})
	return nil
}
