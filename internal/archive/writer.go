package archive

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/archive/keyfile"
	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/segment"
)

// Writer writes one point of a cluster. Its partitions can be written concurrently.
type Writer struct {
	base Point // the one before
	// run is in the name of each object, so that Abort finds its own and no other writer's.
	run string
	// committing is set once the point may exist.
	committing bool

	blockBytes, chunkBytes, pageChunks int // tests lower these
}

// MaxChunkBytes is the size at which a chunk is full.
const MaxChunkBytes = 16 << 20

// ErrNotEmpty means that a location has a point, or something that is no archive of the cluster.
var ErrNotEmpty = errors.New("a backup needs an empty location")

// Create checks that the store is writable, and holds at most what a failed backup has left.
func Create(ctx context.Context, s store.Store, cluster string) (*Writer, error) {
	if cluster == "" {
		return nil, errors.New("the cluster has no ID")
	}
	w := Point{Cluster: strings.ReplaceAll(url.PathEscape(cluster), ".", "%2E"), store: s}.Next(MaxChunkBytes)
	w.run += rand.Text()[:12]

	if err := w.checkEmpty(ctx); err != nil {
		return nil, err
	}
	return w, w.CheckWritable(ctx)
}

// checkEmpty fails at the first entry that is not the cluster's directory, and at the first point.
func (w *Writer) checkEmpty(ctx context.Context) error {
	s, own := w.base.store, w.base.Cluster+"/"
	err := s.ListPages(ctx, "", func(page []store.Entry) error {
		for _, e := range page {
			if e.Name != own {
				return fmt.Errorf("%w, and %s has %q", ErrNotEmpty, s, e.Name)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}

	return s.ListPages(ctx, own+"points/", func(points []store.Entry) error {
		if len(points) > 0 {
			return fmt.Errorf("%w, and %s has a backup", ErrNotEmpty, s)
		}
		return nil
	})
}

func (w *Writer) newName(kind string) string { return w.run + rand.Text()[:16] + "." + kind }

// Encrypt makes a backup's writer seal all that it uploads, under the first key of a file.
func (w *Writer) Encrypt(file keyfile.Keys) error {
	base, err := w.base.WithKeys(file).Rotated()
	if err != nil {
		return err
	}
	w.base = base
	return nil
}

// putDocument uploads an object that is only a document.
func (w *Writer) putDocument(ctx context.Context, kind string, document any) (Ref, error) {
	return w.put(ctx, w.newName(kind), nil, document)
}

// put uploads an object with some batches and then a footer, and returns the reference to that. lists are
// the parts of the footer that refer to the batches, in order.
func (w *Writer) put(ctx context.Context, name string, batches []byte, footer any, lists ...[]Extent) (Ref, error) {
	if w.base.Encrypted() {
		return w.putSealed(ctx, name, batches, footer, lists)
	}

	document, err := encode(footer)
	if err != nil {
		return Ref{}, err
	}
	ref := Ref{Object: name, Position: int64(len(batches)), Size: int64(len(document)), CRC: checksum(document)}
	return ref, w.base.store.Put(ctx, w.base.path(ref), append(batches, document...))
}

// putSealed is put for an encrypted archive. It changes the lists, so that they refer to the sealed blocks.
func (w *Writer) putSealed(ctx context.Context, name string, batches []byte, footer any, lists [][]Extent) (Ref, error) {
	if w.base.access.locked != nil {
		return Ref{}, w.base.access.locked
	}
	s, err := newSealer(w.base.access.ring.newest(), name)
	if err != nil {
		return Ref{}, err
	}

	content := w.sealingBuffer(len(batches))
	for _, blocks := range lists {
		for i, e := range blocks {
			content, blocks[i].Ref = s.seal(content, batches[:e.Size])
			batches = batches[e.Size:]
		}
	}

	document, err := encode(footer)
	if err != nil {
		return Ref{}, err
	}
	content, ref := s.seal(content, document)

	if err := w.base.store.Put(ctx, w.base.path(ref), content); err != nil {
		// An upload that hangs may still read the memory.
		return Ref{}, err
	}
	if cap(content) >= w.chunkBytes+w.blockBytes {
		chunkBuffers.Put(&content)
	}
	return ref, nil
}

// sealingBuffer returns an empty slice for an object with so many bytes of batches.
func (w *Writer) sealingBuffer(batchBytes int) []byte {
	const usualFooter = 4 << 10
	if batchBytes > w.blockBytes {
		return chunkBuffer(max(batchBytes+usualFooter, w.chunkBytes+w.blockBytes))
	}
	return make([]byte, 0, batchBytes+usualFooter)
}

// Commit writes the point. The state's topics have what their PartitionWriters have returned.
func (w *Writer) Commit(ctx context.Context, at time.Time, state State, groups []Group) (err error) {
	var root Root
	for _, t := range state.Topics {
		root.Partitions = append(root.Partitions, t.Partitions)
	}
	if err := w.SetState(ctx, &root, state); err != nil {
		return err
	}
	if err := w.SetOffsets(ctx, &root, groups); err != nil {
		return err
	}
	if err := w.SetSchemas(ctx, &root, state.Schemas); err != nil {
		return err
	}
	if err := w.SetErasures(ctx, &root, erasuresOf(state)); err != nil {
		return err
	}
	point, err := w.Point(ctx, root, at.Truncate(time.Second), time.Time{})
	if err != nil {
		return err
	}
	err = point.Put(ctx)
	taken := errors.Is(err, ErrForeign)
	w.committing = !taken
	if taken {
		return fmt.Errorf("%w, and another backup has finished in %s meanwhile", ErrNotEmpty, w.base.store)
	}
	return err
}

// Abort deletes what the Writer has uploaded, unless its point may exist.
func (w *Writer) Abort(ctx context.Context) error {
	if w.committing {
		return nil
	}

	dir := w.base.Cluster + "/data/"
	return w.base.store.ListPages(ctx, dir, func(page []store.Entry) error {
		var own []string
		for _, e := range page {
			if strings.HasPrefix(e.Name, w.run) {
				own = append(own, e.Name)
			}
		}
		return w.base.deleteAll(ctx, own)
	})
}

// PartitionWriter uploads one log. It holds one chunk in memory.
type PartitionWriter struct {
	w         *Writer
	partition Partition
	chunks    []Extent // of the open page
	blocks    *Blocks
}

// Partition begins a log at an offset.
func (w *Writer) Partition(start int64) *PartitionWriter {
	blocks := w.Blocks()
	blocks.Reset(start)
	return &PartitionWriter{w: w, partition: Partition{Start: start, End: start}, blocks: blocks}
}

// Append adds whole batches that continue the log without a gap.
func (p *PartitionWriter) Append(ctx context.Context, batches []byte) error {
	for len(batches) > 0 {
		h, err := segment.DecodeHeader(batches)
		if err != nil || int64(h.BaseOffset) != p.partition.End || h.FrameSize() > len(batches) {
			return errors.Join(fmt.Errorf("no whole batch continues the log at offset %d", p.partition.End), err)
		}

		size := h.FrameSize()
		if p.blocks.Len()+size > p.w.chunkBytes {
			if err := p.flush(ctx, p.w.pageChunks); err != nil {
				return err
			}
		}

		// To grow the chunk batch by batch would take half of a backup's processor time.
		p.blocks.Room(size)
		if err := p.blocks.Append(batches[:size], nil, 0); err != nil {
			return err
		}

		p.partition.End = p.blocks.End
		batches = batches[size:]
	}
	return nil
}

// flush uploads the open chunk, and the open page if that then has so many chunks.
func (p *PartitionWriter) flush(ctx context.Context, pageChunks int) (err error) {
	if p.blocks.Len() > 0 {
		chunk, err := p.w.Chunk(ctx, p.blocks)
		if err != nil {
			return err
		}
		p.chunks = append(p.chunks, chunk)
		p.blocks.Reset(chunk.End)
	}
	if len(p.chunks) >= pageChunks {
		var page Extent
		page, err = p.w.page(ctx, p.chunks)
		p.partition.Pages, p.chunks = append(p.partition.Pages, page), nil
	}
	return err
}

// Close uploads the rest, and gives the memory to later partitions.
func (p *PartitionWriter) Close(ctx context.Context) (Partition, error) {
	if err := p.flush(ctx, 1); err != nil {
		// An upload that hangs may still read the memory.
		return p.partition, err
	}

	p.blocks.Release()
	return p.partition, nil
}
