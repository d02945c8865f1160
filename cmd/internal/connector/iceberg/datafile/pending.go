package datafile

import (
	"fmt"
	"slices"
	"sync"
)

// maxPendingPages is how many pages of a Writer may be encoded while it takes further rows.
const maxPendingPages = 4

// pendingPages encodes full pages on other goroutines, since that is a third of the work for a row. A page
// joins its chunk at a point that depends only on the rows, so the same rows give the same file.
type pendingPages struct {
	queue []*pendingPage // oldest first
	bytes int64          // of their copies
}

// pendingPage is the copy of a page that is being encoded.
type pendingPage struct {
	column *columnWriter
	page   page
	result chan encodedPage
}

var pendingPool = sync.Pool{New: func() any { return &pendingPage{result: make(chan encodedPage, 1)} }}

// start ends the open page of a column.
func (p *pendingPages) start(column *columnWriter) error {
	if column.page.size() > 2*column.pageBytes {
		// A large row is not worth the memory of a copy.
		if err := p.keepAtMost(0); err != nil {
			return err
		}
		return column.endPage()
	}

	if err := p.keepAtMost(maxPendingPages - 1); err != nil {
		return err
	}

	next := pendingPool.Get().(*pendingPage)
	next.column = column
	next.page.copyFrom(&column.page)
	column.resetPage()

	p.queue = append(p.queue, next)
	p.bytes += int64(next.page.size())
	go func() { next.result <- column.leaf.encode(&next.page) }()
	return nil
}

// keepAtMost waits for the oldest pages and adds them to their chunks, until at most n are pending.
func (p *pendingPages) keepAtMost(n int) error {
	for len(p.queue) > n {
		oldest := p.queue[0]
		p.queue = slices.Delete(p.queue, 0, 1)
		p.bytes -= int64(oldest.page.size())

		if err := oldest.column.addEncoded(<-oldest.result); err != nil {
			return fmt.Errorf("column %s: %w", oldest.column.leaf, err)
		}
		oldest.column = nil
		pendingPool.Put(oldest)
	}
	return nil
}
