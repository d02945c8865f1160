package recordfilter

import (
	"fmt"
	"regexp"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Selector takes the records that match a regular expression and a filter, either of which may be
// nil. It counts those on which the filter fails, but for ErrTooSlow.
type Selector struct {
	Grep   *regexp.Regexp // for the key or the value
	Filter *Filter

	Failures     int
	FirstFailure error // with the record's place
}

// Match reports whether the record is taken. A record on which the filter fails is not, and the
// error says why.
func (s *Selector) Match(r *kgo.Record) (bool, error) {
	if s.Grep != nil && !(r.Key != nil && s.Grep.Match(r.Key)) && !(r.Value != nil && s.Grep.Match(r.Value)) {
		return false, nil
	}
	if s.Filter == nil {
		return true, nil
	}
	matches, err := s.Filter.Match(r)
	if err != nil && err != ErrTooSlow {
		if s.Failures++; s.Failures == 1 {
			s.FirstFailure = fmt.Errorf("topic %q partition %d offset %d: %w", r.Topic, r.Partition, r.Offset, err)
		}
	}
	return matches, err
}
