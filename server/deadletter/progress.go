// Package deadletter remembers which records of a dead-letter topic have been redriven, and lets
// one redrive of it run at a time.
//
// The command line and the broker share it, as they do package recordtext. It is not for programs.
package deadletter

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
)

// HeaderPrefix begins the names of the headers that a dead letter adds to its record.
const HeaderPrefix = protocol.HeaderPrefix // __dlq.errors.

// Group is the group that keeps the progress of a dead-letter topic.
func Group(topic string) string { return rules.RedriveGroupPrefix + topic }

// Selection says which dead letters a run sends. Its zero value takes all.
type Selection struct {
	Group  string `json:"group,omitempty"` // whose handler failed
	Grep   string `json:"grep,omitempty"`
	Filter string `json:"filter,omitempty"`
	// Now is what now() is in Filter, in milliseconds since 1970. It stands still, so that a later
	// run can tell which records this one took.
	Now int64 `json:"now,omitempty"`
}

// Pass says that the records before Until that a selection takes have been sent.
type Pass struct {
	Selection
	Until int64 `json:"until"`
}

// Progress is which dead letters of a partition have been sent: all before Offset, which is the
// group's committed offset, and those of Passes, which are the metadata of that offset. Its size
// depends on the number of selections, not on how many records they took.
type Progress struct {
	Offset int64
	Passes []Pass
}

// metadataPrefix tells passes from the metadata that others commit, such as a member's ID.
const metadataPrefix = "redriven:"

// ParseProgress reads a committed offset.
func ParseProgress(offset int64, metadata string) (Progress, error) {
	p := Progress{Offset: offset}
	if passes, ok := strings.CutPrefix(metadata, metadataPrefix); ok {
		return p, json.Unmarshal([]byte(passes), &p.Passes)
	}
	return p, nil
}

// Metadata returns what to commit with Offset.
func (p Progress) Metadata() string {
	if len(p.Passes) == 0 {
		return ""
	}
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(p.Passes) // strings and integers
	return metadataPrefix + strings.TrimSpace(text.String())
}

// After is the progress once a selection has sent its records before until. left is the first
// record that has not been sent, by this run or an earlier one.
func (p Progress) After(s Selection, until, left int64) Progress {
	next := Progress{Offset: min(until, left)}
	for _, earlier := range p.Passes {
		if earlier.Selection == s {
			until = max(until, earlier.Until)
		} else {
			next.Passes = append(next.Passes, earlier)
		}
	}
	next.Passes = slices.DeleteFunc(append(next.Passes, Pass{s, until}), func(p Pass) bool { return p.Until <= next.Offset })
	return next
}

// Padded is Metadata, as long as a run up to end can make it. A run commits that first, so that a
// group which takes no such commit stops it before it has sent anything.
func (p Progress) Padded(s Selection, end int64) string {
	metadata := p.Metadata()
	if s == (Selection{}) || p.Offset >= end {
		return metadata
	}
	return metadata + strings.Repeat(" ", max(len(p.After(s, end, p.Offset).Metadata())-len(metadata), 0))
}

// Next returns the offset before which all letters of a group have been sent. exact is false if a
// run with Grep or Filter may have sent later ones.
func (p Progress) Next(group string) (offset int64, exact bool) {
	offset, reached := p.Offset, p.Offset
	for _, pass := range p.Passes {
		if pass.Group != "" && pass.Group != group {
			continue
		}
		if reached = max(reached, pass.Until); pass.Grep == "" && pass.Filter == "" {
			offset = max(offset, pass.Until)
		}
	}
	return offset, offset == reached
}
