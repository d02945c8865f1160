package durability

import (
	"fmt"
	"math"
)

// Broken records a violation that a load has found itself.
func (l *Ledger) Broken(m Mark, format string, args ...any) { l.faults.Add(m, format, args...) }

// Value returns the record value for an event of a run. It is size bytes long, at least MinValue.
func (e Event) Value(run uint32, size int) []byte { return e.encode(run, size) }

// EventOf decodes a record value of a run.
func EventOf(run uint32, value []byte) (Event, error) {
	e, err := decode(run, value)
	if err != nil {
		return e, fmt.Errorf("%w: %.40q", err, value)
	}
	return e, nil
}

// Walk visits every event that a replica's files hold, committed or not.
func (l *Ledger) Walk(r Replica, visit func(offset int64, e Event)) error {
	begin, err := r.begin(true)
	if err == nil {
		_, err = r.events(l.decode, begin, math.MaxInt64, visit)
	}
	return err
}

// Lacking counts the acknowledged events of a replica's partition that its files do not hold at
// their offsets. It records no violation, so the caller decides whether a loss is allowed.
func (l *Ledger) Lacking(r Replica) (int, error) {
	held := map[Event]int64{}
	err := l.Walk(r, func(offset int64, e Event) { held[e] = offset })
	if err != nil {
		return 0, err
	}

	l.mu.Lock()
	defer l.mu.Unlock()

	lacking := 0
	for key, s := range l.streams {
		for sequence, outcome := range s.outcomes {
			if key.partition != r.Partition || outcome == untold || outcome == refused {
				continue
			}

			offset, found := held[Event{key.producer, key.partition, int64(sequence)}]
			if !found || uint64(offset)+1 != outcome {
				lacking++
			}
		}
	}
	return lacking, nil
}
