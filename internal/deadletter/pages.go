package deadletter

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/rules"
)

// When many groups share a dead-letter topic, their passes outgrow the metadata of one offset. They
// then move to pages: the metadata of further groups' offsets. A pass stays true for good, so a page
// that is old or lost can have letters repeated, but never skipped.
//
// Say that the groups a, b and c share a topic, that c's first letter is at offset 5, and that the
// metadata has room for two passes. The redrives of a and b have left
//
//	millrace-redrive.TOPIC    offset 5, Passes: a until 90, b until 95
//
// Now c is redriven, and the partition ends at 100; that End and the progress are its Span. Begin commits
// the metadata Padded to the length that c's pass will need. That is too large, so it commits
//
//	millrace-redrive.TOPIC/1  a until 90, b until 95
//	millrace-redrive.TOPIC    offset 5, Pages: 1, and room for the pass of c
//
// A later Load sees Pages, fetches that page, and returns the passes of a and b in Paged.

const (
	// A page has the largest size that the brokers take, found by halving.
	largestPage, smallestPage = 4096, 128
	// maxPages bounds what damaged metadata can make a reader fetch.
	maxPages = 10_000
)

// ErrBadProgress is a committed offset that no redrive can have stored.
var ErrBadProgress = errors.New("the committed offset is not the progress of this topic")

// PageError is a failure to store a page.
type PageError struct {
	Group string
	Err   error
}

// Error names the page's group.
func (e *PageError) Error() string {
	return fmt.Sprintf("store the progress of other groups in group %q: %v", e.Group, e.Err)
}

// Unwrap gives the reason.
func (e *PageError) Unwrap() error { return e.Err }

// Load returns the progress of each partition that has some. stored is what the topic's Group has
// committed, and fetch returns the same of another group.
func Load(topic string, stored map[int32]Offset, fetch func(group string) (map[int32]Offset, error)) (map[int32]Progress, error) {
	all := map[int32]Progress{}
	pages := 0
	for number, o := range stored {
		progress, err := ParseProgress(o.At, o.Metadata)
		if err != nil || progress.Pages > maxPages {
			return nil, BadProgress(rules.RedriveGroup(topic), number)
		}
		all[number] = progress
		pages = max(pages, progress.Pages)
	}

	for page := 1; page <= pages; page++ {
		fetched, err := fetch(rules.RedrivePageGroup(topic, page))
		if err != nil {
			return nil, err
		}

		for number, progress := range all {
			if page > progress.Pages {
				continue
			}
			content, err := ParseProgress(0, fetched[number].Metadata)
			if err != nil {
				return nil, BadProgress(rules.RedrivePageGroup(topic, page), number)
			}
			progress.Paged = append(progress.Paged, content.Passes...)
			all[number] = progress
		}
	}
	return all, nil
}

// BadProgress returns ErrBadProgress with its place.
func BadProgress(group string, partition int32) error {
	return fmt.Errorf("group %q, partition %d: %w", group, partition, ErrBadProgress)
}

// Store is where the holder of a [Lock] commits.
type Store interface {
	// Commit is [Lock.Commit].
	Commit(ctx context.Context, offsets map[int32]Offset) error
	// CommitPage is [Lock.CommitPage].
	CommitPage(ctx context.Context, page int, offsets map[int32]Offset) error
}

// Span is a partition as a run finds it: what has been sent, and where the run will end.
type Span struct {
	Progress Progress
	End      int64
}

// NewSpan fits the stored progress of a partition to the offsets that it has now. The caller reads the
// progress before the end, so that no other run can have taken it beyond that.
func NewSpan(topic string, partition int32, stored Progress, start, end int64) (Span, error) {
	if stored.Offset > end {
		return Span{}, BadProgress(rules.RedriveGroup(topic), partition)
	}

	// Letters that were trimmed are not left to send.
	stored.Offset = max(stored.Offset, start)
	return Span{Progress: stored, End: end}, nil
}

// Begin commits where each partition starts, with metadata as long as a run can make it. So a group
// that takes no such commit stops the run before it has sent anything. If there is no room, Begin moves
// passes to pages, and updates the spans.
func Begin(ctx context.Context, store Store, s Selection, spans map[int32]*Span) error {
	err := commitPadded(ctx, store, s, spans)
	if !errors.Is(err, kerr.OffsetMetadataTooLarge) {
		return err
	}

	moved := false
	for _, span := range spans {
		before := len(span.Progress.Passes)
		span.Progress = span.Progress.withPaged(s)
		moved = moved || len(span.Progress.Passes) < before
	}
	if !moved {
		// The filters themselves are too long.
		return err
	}

	for size := largestPage; size >= smallestPage; size /= 2 {
		err = commitPages(ctx, store, size, spans)
		if !errors.Is(err, kerr.OffsetMetadataTooLarge) {
			break
		}
	}
	if err != nil {
		return err
	}
	return commitPadded(ctx, store, s, spans)
}

func commitPadded(ctx context.Context, store Store, s Selection, spans map[int32]*Span) error {
	offsets := map[int32]Offset{}
	for number, span := range spans {
		offsets[number] = Offset{At: span.Progress.Offset, Metadata: span.Progress.Padded(s, span.End)}
	}
	return store.Commit(ctx, offsets)
}

// withPaged returns the progress with as many passes as possible moved to Paged.
func (p Progress) withPaged(running Selection) Progress {
	next := p
	next.Passes = nil
	next.Paged = slices.Clone(p.Paged)

	for _, pass := range p.Passes {
		if p.mayPage(pass, running) {
			next.Paged = addPass(next.Paged, pass)
		} else {
			next.Passes = append(next.Passes, pass)
		}
	}

	// A pass that the committed offset has reached says nothing any more.
	next.Paged = slices.DeleteFunc(next.Paged, func(pass Pass) bool { return pass.Until <= p.Offset })
	return next
}

// mayPage reports whether a pass can move to a page.
func (p Progress) mayPage(pass Pass, running Selection) bool {
	switch {
	case pass.Group == "":
		// Pages are for the passes of single groups.
		return false
	case pass.Selection == running:
		// Each commit of this run changes it.
		return false
	case len(p.Ahead[pass.Selection]) > 0:
		// A page has no Ahead.
		return false
	}
	return true
}

// addPass merges a pass into paged ones, and drops those that it includes. The others keep their order,
// on which commitPages relies.
func addPass(paged []Pass, pass Pass) []Pass {
	paged = slices.DeleteFunc(paged, pass.includes)

	i := slices.IndexFunc(paged, func(earlier Pass) bool { return earlier.Selection == pass.Selection })
	if i < 0 {
		return append(paged, pass)
	}
	paged[i].Until = max(paged[i].Until, pass.Until)
	return paged
}

// commitPages stores Paged in pages of a size, and sets Pages. It goes from the first page to the last.
// A pass only ever moves to an earlier page, so none is lost if this stops halfway.
func commitPages(ctx context.Context, store Store, size int, spans map[int32]*Span) error {
	pages := map[int]map[int32]Offset{}
	for number, span := range spans {
		contents := paginate(span.Progress.Paged, size)
		span.Progress.Pages = len(contents)

		for i, passes := range contents {
			if pages[i+1] == nil {
				pages[i+1] = map[int32]Offset{}
			}
			// The padding makes the same size succeed each time.
			metadata := Progress{Passes: passes}.Metadata()
			metadata += strings.Repeat(" ", max(size-len(metadata), 0))
			pages[i+1][number] = Offset{At: span.Progress.Offset, Metadata: metadata}
		}
	}

	for _, page := range slices.Sorted(maps.Keys(pages)) {
		if err := store.CommitPage(ctx, page, pages[page]); err != nil {
			return err
		}
	}
	return nil
}

// paginate splits passes into pages of a size. Each gets the room that it takes with any Until.
func paginate(passes []Pass, size int) (pages [][]Pass) {
	room := 0
	for _, pass := range passes {
		longest := Pass{Selection: pass.Selection, Until: math.MaxInt64}
		needed := len(Progress{Passes: []Pass{longest}}.Metadata()) - len(metadataPrefix)
		if needed > room {
			pages = append(pages, nil)
			room = size - len(metadataPrefix)
		}

		last := len(pages) - 1
		pages[last] = append(pages[last], pass)
		room -= needed
	}
	return pages
}
