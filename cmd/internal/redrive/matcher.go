package redrive

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/deadletter"
	"github.com/millrace/millrace/server/recordfilter"
)

// matcher is a compiled Selection.
type matcher struct {
	recordfilter.Selector
	group string
}

func compile(s deadletter.Selection) (m *matcher, err error) {
	m = &matcher{group: s.Group}
	if s.Grep != "" {
		if m.Grep, err = rules.CompileSearch(s.Grep); err != nil {
			return nil, err
		}
	}
	if s.Filter != "" {
		m.Filter, err = recordfilter.Compile(s.Filter, func() time.Time { return time.UnixMilli(s.Now) })
	}
	return m, err
}

// takes reports whether the record is selected. Its only error is a filter that ran out of time:
// that might go otherwise in a later run, which would then take the record for sent.
func (m *matcher) takes(r *client.Record) (bool, error) {
	if m.group != "" && rules.LetterHeader(r, client.HeaderErrorGroup) != m.group {
		return false, nil
	}
	matches, err := m.Match(r)
	if err == recordfilter.ErrTooSlow {
		return false, fmt.Errorf("the filter fails on %s: %w", rules.Place(r), err)
	}
	return matches, nil
}
