// Package deadletter sends the letters of a redrive, remembers which have been sent, tells the state of
// each, and lets one redrive of a topic run at a time.
//
// The command line and the broker share it.
package deadletter

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// Selection says which dead letters a run sends. Its zero value takes all.
type Selection struct {
	Group  string `json:"group,omitempty"` // whose handler failed
	Grep   string `json:"grep,omitempty"`
	Filter string `json:"filter,omitempty"`
	// Now is what now() is in Filter, in milliseconds since 1970. It stands still, so that a later
	// run can tell which records this one took.
	Now int64 `json:"now,omitempty"`
	// Decoded says that Grep and Filter see keys and values that have a schema as JSON.
	Decoded bool `json:"-"`
}

// Pass says that the records before Until that a selection takes have been sent.
type Pass struct {
	Selection
	Until int64 `json:"until"`
}

// Progress is which dead letters of a partition have been sent: all before Offset, which is the
// group's committed offset, and those of Passes and Ahead, which are the metadata of that offset.
// Its size depends on the number of selections, not on how many records they took.
//
// Take letters at the offsets 0 to 4 of the groups a, b, a, a, a. A redrive of a writes 0, 2 and 4, and
// 3 is rejected. Offset is then 1, the first letter left; Passes has a until 3; and Ahead has 4.
type Progress struct {
	Offset int64
	Passes []Pass
	// Ahead has the offsets of letters that were written although an earlier one of their batch has
	// failed, or by SendOne. They lie beyond the pass of their selection, which is always in Passes.
	Ahead map[Selection][]int64
	// Pages is how many pages hold further passes, and Paged has those (see pages.go).
	Pages int
	Paged []Pass
	// Resend is that of a --start-over that has not ended.
	Resend Resend
}

// AllPasses returns Paged and Passes.
func (p Progress) AllPasses() []Pass { return slices.Concat(p.Paged, p.Passes) }

// storedPass is a Pass in the metadata. Versions that do not know Ahead ignore it, so they send those
// letters again and skip none.
type storedPass struct {
	Pass
	// Ahead has the distance of each offset from the one before, which takes less room.
	Ahead []int64 `json:"ahead,omitempty"`
	// Pages is set in an entry of its own, which older versions take for a pass that has sent nothing.
	Pages int `json:"pages,omitempty"`
	// Resend has an entry of its own too.
	Resend Resend `json:"resend,omitzero"`
	// OfDecoded has Grep and Filter of a Decoded selection, whose own Filter is then matchesNothing.
	OfDecoded *Selection `json:"decoded,omitempty"`
}

// matchesNothing is the filter that a version which cannot decode finds in place of a Decoded selection.
// On the stored bytes, the real one might take letters for sent that never were.
const matchesNothing = "false"

// storePass returns a pass in its stored form, without Ahead.
func storePass(pass Pass) storedPass {
	stored := storedPass{Pass: pass}
	if pass.Decoded {
		stored.OfDecoded = &Selection{Grep: pass.Grep, Filter: pass.Filter}
		stored.Grep, stored.Filter = "", matchesNothing
	}
	return stored
}

// pass undoes storePass.
func (s storedPass) pass() Pass {
	pass := s.Pass
	if s.OfDecoded != nil {
		pass.Grep, pass.Filter, pass.Decoded = s.OfDecoded.Grep, s.OfDecoded.Filter, true
	}
	return pass
}

// metadataPrefix tells passes from the metadata that others commit, such as a member's ID.
const metadataPrefix = "redriven:"

// ParseProgress reads a committed offset. [Load] also reads its pages.
func ParseProgress(offset int64, metadata string) (Progress, error) {
	p := Progress{Offset: offset}
	text, hasPasses := strings.CutPrefix(metadata, metadataPrefix)
	if !hasPasses {
		return p, nil
	}

	var stored []storedPass
	if err := json.Unmarshal([]byte(text), &stored); err != nil {
		return p, err
	}

	p.Ahead = map[Selection][]int64{}
	for _, pass := range stored {
		switch {
		case pass.Pages > 0:
			p.Pages = pass.Pages
		case pass.Resend != Resend{}:
			p.Resend = pass.Resend
		default:
			p.Passes = append(p.Passes, pass.pass())
			p.Ahead[pass.pass().Selection] = fromDistances(pass.Ahead)
		}
	}
	return p, nil
}

// Metadata returns what to commit with Offset.
func (p Progress) Metadata() string {
	var stored []storedPass
	for _, pass := range p.Passes {
		entry := storePass(pass)
		entry.Ahead = toDistances(p.Ahead[pass.Selection])
		stored = append(stored, entry)
	}
	if p.Pages > 0 {
		stored = append(stored, storedPass{Pages: p.Pages})
	}
	if p.Resend != (Resend{}) {
		stored = append(stored, storedPass{Resend: p.Resend})
	}
	if len(stored) == 0 {
		return ""
	}

	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(stored) // strings and integers
	return metadataPrefix + strings.TrimSpace(text.String())
}

func toDistances(offsets []int64) (distances []int64) {
	var previous int64
	for _, offset := range offsets {
		distances = append(distances, offset-previous)
		previous = offset
	}
	return distances
}

func fromDistances(distances []int64) (offsets []int64) {
	var offset int64
	for _, distance := range distances {
		offset += distance
		offsets = append(offsets, offset)
	}
	return offsets
}

// After is the progress once a selection has sent its records before until. left is the first
// record that has not been sent, by this run or an earlier one.
func (p Progress) After(s Selection, until, left int64) Progress {
	var passes []Pass
	own := Pass{Selection: s, Until: until}
	for _, earlier := range p.Passes {
		if earlier.Selection == s {
			own.Until = max(own.Until, earlier.Until)
		} else {
			passes = append(passes, earlier)
		}
	}
	passes = append(passes, own)

	// Only what says more than the committed offset and the run's own pass is kept.
	next := Progress{Offset: max(p.Offset, min(until, left)), Ahead: map[Selection][]int64{}, Resend: p.Resend}
	for _, pass := range passes {
		ahead := atOrAfter(p.Ahead[pass.Selection], max(pass.Until, next.Offset))
		saysMore := pass.Until > next.Offset && !own.includes(pass)
		if saysMore || len(ahead) > 0 {
			next.Passes = append(next.Passes, pass)
			next.Ahead[pass.Selection] = ahead
		}
	}

	if slices.ContainsFunc(p.Paged, func(pass Pass) bool { return pass.Until > next.Offset }) {
		next.Pages = p.Pages
		next.Paged = p.Paged
	}
	return next
}

// includes reports whether p is of all letters of a group, and so has sent those of a pass that took
// only some of them.
func (p Pass) includes(other Pass) bool {
	wholeGroup := Selection{Group: other.Group}
	return p.Selection == wholeGroup && other.Selection != wholeGroup && p.Until >= other.Until
}

func atOrAfter(offsets []int64, first int64) []int64 {
	return slices.DeleteFunc(slices.Clone(offsets), func(offset int64) bool { return offset < first })
}

// withAhead is the progress once a selection has also sent some letters beyond its pass.
func (p Progress) withAhead(s Selection, offsets []int64) Progress {
	next := p
	next.Passes = slices.Clone(p.Passes)
	next.Ahead = map[Selection][]int64{}
	maps.Copy(next.Ahead, p.Ahead)

	next.Ahead[s] = slices.Concat(p.Ahead[s], offsets)
	slices.Sort(next.Ahead[s])

	hasPass := slices.ContainsFunc(p.Passes, func(pass Pass) bool { return pass.Selection == s })
	if !hasPass {
		next.Passes = append(next.Passes, Pass{Selection: s, Until: p.Offset})
	}
	return next
}

// SentAhead reports whether a letter is in Ahead. A run skips those, whatever it selects.
func (p Progress) SentAhead(offset int64) bool {
	for _, offsets := range p.Ahead {
		if slices.Contains(offsets, offset) {
			return true
		}
	}
	return false
}

// Left returns how many records before end may be letters of a group that have not been sent.
func (p Progress) Left(group string, end int64) int64 {
	next, _ := p.Next(group)

	left := end - next
	for _, offsets := range p.Ahead {
		left -= int64(len(atOrAfter(offsets, next)))
	}
	return max(left, 0)
}

// Padded is Metadata, as long as a run up to end can make it. A run commits that first, so that a
// group which takes no such commit stops it before it has sent anything.
func (p Progress) Padded(s Selection, end int64) string {
	metadata := p.Metadata()
	if s == (Selection{}) {
		return metadata
	}

	longest := p.After(s, end, p.Offset)
	if p.resends(s) {
		longest.Resend.Next = end
	}
	return metadata + strings.Repeat(" ", max(len(longest.Metadata())-len(metadata), 0))
}

// Next returns the offset before which all letters of a group have been sent. exact is false if a
// run with Grep or Filter may have sent later ones.
func (p Progress) Next(group string) (offset int64, exact bool) {
	offset, reached := p.Offset, p.Offset
	for _, pass := range p.AllPasses() {
		if pass.Group != "" && pass.Group != group {
			continue
		}
		reached = max(reached, pass.Until)
		if pass.Grep == "" && pass.Filter == "" {
			offset = max(offset, pass.Until)
		}
	}
	return offset, offset == reached
}
