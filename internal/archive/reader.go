package archive

import (
	"cmp"
	"context"
	"iter"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/millrace/millrace/internal/archive/store"
)

const (
	// ParallelPartitions is how many partitions keep a Reader busy, however small they are.
	ParallelPartitions = 64
	// readerRequests bounds a Reader's requests in flight.
	readerRequests = 64
	// readerBytes bounds the batches that a Reader has requested, and that were not visited yet. The
	// downloads share the network, and so many bytes pass at 2 Mbit/s within a request's time limit.
	readerBytes = 64 << 20
	// pagesAhead and footersAhead are how many lists a partition reads before it needs them.
	pagesAhead, footersAhead = 1, 32
)

// Reader reads a point's partitions ahead of their visits. Those that it reads at the same time share
// its limits on requests and on memory.
type Reader struct {
	point   Point
	batches bool // or else only the lists are read
	memory  *semaphore.Weighted
}

// NewReader returns a Reader of the point's records.
func (p Point) NewReader() *Reader {
	p.store = limitedStore{p.store, semaphore.NewWeighted(readerRequests)}
	return &Reader{point: p, batches: true, memory: semaphore.NewWeighted(readerBytes)}
}

// limitedStore bounds the reads in flight.
type limitedStore struct {
	store.Store
	requests *semaphore.Weighted
}

func (s limitedStore) GetRange(ctx context.Context, name string, position, size int64) ([]byte, error) {
	if err := s.requests.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer s.requests.Release(1)
	return s.Store.GetRange(ctx, name, position, size)
}

// Records visits a partition in order, from the block that has an offset on. It ends at an error of
// visit or of the store. All that precedes a failed download is still visited, and the requests for what
// follows it are canceled.
func (r *Reader) Records(ctx context.Context, log Partition, from int64, visit func(Piece) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	s := &scan{Reader: r, from: max(from, log.Start), downloads: make(chan *download, readerRequests)}
	var walkErr error
	s.running.Go(func() {
		defer close(s.downloads)
		walkErr = s.partition(ctx, log)
	})

	var err error
	for d := range s.downloads {
		<-d.done
		if err == nil {
			err = d.visit(visit)
		}
		if err != nil {
			// The loop goes on, since other partitions need the memory of the canceled downloads.
			cancel()
		}
		r.memory.Release(d.memory)
	}

	s.running.Wait()
	return cmp.Or(err, walkErr)
}

// scan is one call of Reader.Records. One goroutine walks the lists and starts the downloads, and the
// caller visits their results in the same order. Memory is reserved in that order too, so the download
// that the caller waits for never lacks memory that later ones hold.
type scan struct {
	*Reader
	from      int64
	downloads chan *download
	running   sync.WaitGroup // the walk, and its reads of lists
}

// download is the read of some consecutive blocks.
type download struct {
	memory int64
	done   chan struct{} // closed once the rest is set
	pieces []Piece
	err    error
}

// visit visits the pieces of a download that has ended, or returns its error.
func (d *download) visit(visit func(Piece) error) error {
	if d.err != nil {
		return d.err
	}

	for _, piece := range d.pieces {
		if err := visit(piece); err != nil {
			return err
		}
	}
	return nil
}

// start runs a read in the background, once there is memory for its size.
func (s *scan) start(ctx context.Context, size int64, read func() ([]Piece, error)) error {
	// A larger batch than the limit is read alone. An inconsistent list may have any size.
	d := &download{memory: min(max(size, 0), readerBytes), done: make(chan struct{})}
	if err := s.memory.Acquire(ctx, d.memory); err != nil {
		return err
	}

	go func() {
		defer close(d.done)
		d.pieces, d.err = read()
	}()
	s.downloads <- d
	return nil
}

// partition starts the downloads of a partition's chunks, and then those of its packs.
func (s *scan) partition(ctx context.Context, log Partition) error {
	for page := range s.lists(ctx, log.Pages, pagesAhead) {
		if err := s.page(ctx, page); err != nil {
			return err
		}
	}
	return s.packed(ctx, log.packed)
}

func (s *scan) page(ctx context.Context, page *listRead) error {
	if page.err != nil {
		return s.unreadable(ctx, page)
	}

	for footer := range s.lists(ctx, page.children, footersAhead) {
		if err := s.chunk(ctx, footer); err != nil {
			return err
		}
	}
	return nil
}

func (s *scan) chunk(ctx context.Context, footer *listRead) error {
	if footer.err != nil {
		return s.unreadable(ctx, footer)
	}
	if !s.batches {
		return nil
	}

	for blocks := range runs(From(footer.children, s.from), len(footer.children)) {
		err := s.start(ctx, sizeOf(blocks), func() ([]Piece, error) { return s.point.readRun(ctx, blocks) })
		if err != nil {
			return err
		}
	}
	return nil
}

// packed starts the downloads of blocks in packs, of which each takes a request.
func (s *scan) packed(ctx context.Context, list []Extent) error {
	for blocks := range runs(From(list, s.from), parallelReads) {
		err := s.start(ctx, sizeOf(blocks), func() ([]Piece, error) { return s.point.readPacked(ctx, blocks, s.batches) })
		if err != nil {
			return err
		}
	}
	return nil
}

// unreadable reports a list that could not be read, in the place of its records.
func (s *scan) unreadable(ctx context.Context, list *listRead) error {
	return s.start(ctx, 0, func() ([]Piece, error) { return s.point.lost(ctx, list.parent, list.err) })
}

// listRead is the read of a page, or of a chunk's footer.
type listRead struct {
	parent   Extent
	done     chan struct{} // closed once the rest is set
	children []Extent
	err      error
}

// lists yields the lists of some pages or chunks in order, and reads up to so many ahead.
func (s *scan) lists(ctx context.Context, parents []Extent, ahead int) iter.Seq[*listRead] {
	return func(yield func(*listRead) bool) {
		unread := From(parents, s.from)
		var begun []*listRead

		for len(unread) > 0 || len(begun) > 0 {
			for len(unread) > 0 && len(begun) <= ahead {
				begun = append(begun, s.startList(ctx, unread[0]))
				unread = unread[1:]
			}

			next := begun[0]
			begun = begun[1:]
			<-next.done
			if !yield(next) {
				return
			}
		}
	}
}

func (s *scan) startList(ctx context.Context, parent Extent) *listRead {
	list := &listRead{parent: parent, done: make(chan struct{})}
	s.running.Go(func() {
		defer close(list.done)
		list.children, list.err = s.point.Children(ctx, parent)
	})
	return list
}
