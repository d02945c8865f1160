package redrive

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/server/recordfilter"
)

// Selection says which dead letters a run sends. Its zero value takes all.
type Selection struct {
	Group  string `json:"group,omitempty"` // whose handler failed
	Grep   string `json:"grep,omitempty"`
	Filter string `json:"filter,omitempty"`
	// Now is what now() is in Filter, in milliseconds since 1970. It stands still, so that a later
	// run can tell which records this one took.
	Now int64 `json:"now,omitempty"`
}

// matcher is a compiled Selection.
type matcher struct {
	recordfilter.Selector
	group string
}

func (s Selection) compile() (m *matcher, err error) {
	m = &matcher{group: s.Group}
	if s.Grep != "" {
		if m.Grep, err = regexp.Compile(s.Grep); err != nil {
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
	if m.group != "" && header(r, client.HeaderErrorGroup) != m.group {
		return false, nil
	}
	matches, err := m.Match(r)
	if err == recordfilter.ErrTooSlow {
		return false, fmt.Errorf("the filter fails on %s: %w", place(r), err)
	}
	return matches, nil
}

// pass says that the records before Until that a selection takes have been sent.
type pass struct {
	Selection
	Until int64 `json:"until"`
}

// progress is which dead letters of a partition have been sent: all before offset, which is the
// group's committed offset, and those of passes, which are the metadata of that offset. Its size
// depends on the number of selections, not on how many records they took.
type progress struct {
	offset int64
	passes []pass
}

// metadataPrefix tells passes from the metadata that others commit, such as a member's ID.
const metadataPrefix = "redriven:"

func parseProgress(offset int64, metadata string) (progress, error) {
	p := progress{offset: offset}
	if passes, ok := strings.CutPrefix(metadata, metadataPrefix); ok {
		return p, json.Unmarshal([]byte(passes), &p.passes)
	}
	return p, nil
}

func (p progress) metadata() string {
	if len(p.passes) == 0 {
		return ""
	}
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(p.passes) // strings and integers
	return metadataPrefix + strings.TrimSpace(text.String())
}

// after is the progress once a selection has sent its records before until. left is the first
// record that has not been sent, by this run or an earlier one.
func (p progress) after(s Selection, until, left int64) progress {
	next := progress{offset: min(until, left)}
	for _, earlier := range p.passes {
		if earlier.Selection == s {
			until = max(until, earlier.Until)
		} else {
			next.passes = append(next.passes, earlier)
		}
	}
	next.passes = slices.DeleteFunc(append(next.passes, pass{s, until}), func(p pass) bool { return p.Until <= next.offset })
	return next
}
