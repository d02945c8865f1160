package archive

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/segment"
)

// Writer writes the first point of a cluster. Its partitions can be written concurrently.
type Writer struct {
	store store.Store
	dir   string
	// run is in the name of each object, so that Abort finds its own and no other writer's.
	run string
	// committing is set once the point may exist.
	committing bool

	blockBytes, chunkBytes, pageChunks int // tests lower these
}

// ErrNotEmpty means that a location has a point, or something that is no archive of the cluster.
var ErrNotEmpty = errors.New("a backup needs an empty location")

// Create checks that the store is writable, and holds at most what a failed backup has left.
func Create(ctx context.Context, s store.Store, cluster string) (*Writer, error) {
	if cluster == "" {
		return nil, errors.New("the cluster has no ID")
	}
	w := &Writer{store: s, dir: strings.ReplaceAll(url.PathEscape(cluster), ".", "%2E") + "/", run: "1-" + rand.Text()[:12],
		blockBytes: 1 << 20, chunkBytes: 16 << 20, pageChunks: 1024}
	for _, dir := range []string{"", w.dir + "points/"} {
		entries, err := s.List(ctx, dir)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			if dir != "" {
				return nil, fmt.Errorf("%w, and %s has a backup", ErrNotEmpty, s)
			} else if e.Name != w.dir {
				return nil, fmt.Errorf("%w, and %s has %q", ErrNotEmpty, s, e.Name)
			}
		}
	}
	return w, store.CheckWritable(ctx, s, w.dir+"data/"+w.newName("probe"))
}

func (w *Writer) newName(kind string) string { return w.run + rand.Text()[:16] + "." + kind }

// put uploads an object that ends with a document, and returns the reference to that.
func (w *Writer) put(ctx context.Context, name string, before []byte, v any) (Ref, error) {
	document, err := encode(v)
	if err != nil {
		return Ref{}, err
	}
	return Ref{name, int64(len(before)), int64(len(document)), checksum(document)}, w.store.Put(ctx, w.dir+"data/"+name, append(before, document...))
}

// Commit writes the point. The state's topics have what their PartitionWriters have returned.
func (w *Writer) Commit(ctx context.Context, at time.Time, state State, groups []Group) (err error) {
	root, point := rootDocument{}, pointDocument{Time: at.UTC().Truncate(time.Second)}
	for _, t := range state.Topics {
		root.Partitions = append(root.Partitions, t.Partitions)
	}
	if root.State, err = w.put(ctx, w.newName("state"), nil, state); err != nil {
		return err
	}
	if root.Offsets, err = w.put(ctx, w.newName("offsets"), nil, groups); err != nil {
		return err
	}
	if point.Root, err = w.put(ctx, w.newName("root"), nil, root); err != nil {
		return err
	}
	data, err := encode(point)
	if err != nil {
		return err
	}
	w.committing = true
	if err := w.store.PutNew(ctx, w.dir+"points/1", data); !errors.Is(err, store.ErrExists) {
		return err
	}
	// The store may have lost the response to a first attempt.
	there, err := w.store.GetRange(ctx, w.dir+"points/1", 0, int64(len(data)))
	if errors.Is(err, store.ErrShort) || err == nil && !bytes.Equal(there, data) {
		w.committing = false
		return fmt.Errorf("%w, and another backup has finished in %s meanwhile", ErrNotEmpty, w.store)
	}
	return err
}

// Abort deletes what the Writer has uploaded, unless its point may exist.
func (w *Writer) Abort(ctx context.Context) error {
	if w.committing {
		return nil
	}
	entries, err := w.store.List(ctx, w.dir+"data/")
	for _, e := range entries {
		if err == nil && strings.HasPrefix(e.Name, w.run) {
			err = w.store.Delete(ctx, w.dir+"data/"+e.Name)
		}
	}
	return err
}

// PartitionWriter uploads one log. It holds one chunk in memory.
type PartitionWriter struct {
	w              *Writer
	partition      Partition
	chunks, blocks []Extent // of the open page and the open chunk
	data           []byte
}

// Partition begins a log at an offset.
func (w *Writer) Partition(start int64) *PartitionWriter {
	return &PartitionWriter{w: w, partition: Partition{Start: start, End: start}}
}

// Append adds whole batches that continue the log without a gap.
func (p *PartitionWriter) Append(ctx context.Context, batches []byte) error {
	for len(batches) > 0 {
		h, err := segment.DecodeHeader(batches)
		if err != nil || int64(h.BaseOffset) != p.partition.End || h.FrameSize() > len(batches) {
			return errors.Join(fmt.Errorf("no whole batch continues the log at offset %d", p.partition.End), err)
		}
		size := h.FrameSize()
		if len(p.data)+size > p.w.chunkBytes {
			if err := p.flush(ctx, p.w.pageChunks); err != nil {
				return err
			}
		}
		e := Extent{Start: p.partition.End, End: int64(h.NextOffset()), MaxTimestamp: h.MaxTimestamp, Bytes: int64(size)}
		if !h.Attributes.Control() {
			e.Records = int64(h.NumRecords)
		}
		if last := len(p.blocks) - 1; last >= 0 && p.blocks[last].Bytes+e.Bytes <= int64(p.w.blockBytes) {
			p.blocks[last] = Sum(p.blocks[last], e)
		} else {
			p.blocks = append(p.blocks, e)
		}
		p.data, batches, p.partition.End = append(p.data, batches[:size]...), batches[size:], e.End
	}
	return nil
}

// flush uploads the open chunk, and the open page if that then has so many chunks.
func (p *PartitionWriter) flush(ctx context.Context, pageChunks int) (err error) {
	if len(p.blocks) > 0 {
		name, chunk, at := p.w.newName("chunk"), Sum(p.blocks...), int64(0)
		for i, b := range p.blocks {
			p.blocks[i].Ref = Ref{name, at, b.Bytes, checksum(p.data[at : at+b.Bytes])}
			at += b.Bytes
		}
		if chunk.Ref, err = p.w.put(ctx, name, p.data, p.blocks); err != nil {
			return err
		}
		p.chunks, p.blocks, p.data = append(p.chunks, chunk), nil, p.data[:0]
	}
	if len(p.chunks) >= pageChunks {
		page := Sum(p.chunks...)
		page.Ref, err = p.w.put(ctx, p.w.newName("page"), nil, p.chunks)
		p.partition.Pages, p.chunks = append(p.partition.Pages, page), nil
	}
	return err
}

// Close uploads the rest.
func (p *PartitionWriter) Close(ctx context.Context) (Partition, error) {
	err := p.flush(ctx, 1)
	return p.partition, err
}
