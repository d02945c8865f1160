package archive

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/archive/keyfile"
	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/internal/protocol/schemas"
)

// ErrForeign means that the store's points are not those that a cluster has written.
var ErrForeign = errors.New("the store does not match this cluster's archive")

// PointOf returns a cluster's point from the content of points/N. Number 0 has no content, and
// precedes the first. An encrypted point is locked until [Point.WithKeys].
func PointOf(s store.Store, cluster string, number int64, content []byte) (p Point, err error) {
	var d pointDocument
	if number > 0 {
		err = decode(content, &d)
	}

	p = Point{Cluster: cluster, Number: number, Time: d.Time, Complete: d.Complete, store: s, root: d.Root, content: string(content)}
	p.signature = d.Signature
	p.access.envelope = d.Envelope
	return p.WithKeys(keyfile.Keys{}), err
}

// Content returns the bytes of points/N.
func (p Point) Content() []byte { return []byte(p.content) }

func (p Point) name() string { return p.nameOf(p.Number) }

func (p Point) nameOf(number int64) string { return fmt.Sprintf("%s/points/%d", p.Cluster, number) }

// Root reads the point's root.
func (p Point) Root(ctx context.Context) (root Root, err error) {
	if p.Number == 0 {
		return root, nil
	}
	if p.access.locked != nil {
		return root, p.access.locked
	}
	if err = p.document(ctx, p.root, &root); err != nil {
		return root, err
	}
	for _, partitions := range root.Partitions {
		if slices.ContainsFunc(partitions, Partition.inconsistent) {
			err = errInconsistent
		}
	}
	if root.Topics != nil && len(root.Topics) != len(root.Partitions) {
		err = errInconsistent
	}
	return root, p.about(p.root, err)
}

func (l Partition) inconsistent() bool {
	end := l.ChunkEnd()
	return end > l.End || end < l.End && l.Packed.Round == 0 ||
		len(l.Pages) > 0 && !cover(l.Pages, min(l.Pages[0].Start, l.Start), end)
}

// Check fails with ErrForeign unless the store has this very point. For number 0 it must have none
// after the first.
func (p Point) Check(ctx context.Context) error {
	if p.Number == 0 {
		numbers, err := p.Numbers(ctx)
		if n := len(numbers); n > 0 && numbers[n-1] > 1 {
			return fmt.Errorf("%w: %s/%s already has point %d", ErrForeign, p.store, p.Cluster, numbers[n-1])
		}
		return err
	}
	switch there, err := p.store.GetRange(ctx, p.name(), 0, int64(len(p.content))); {
	case errors.Is(err, store.ErrNotFound), errors.Is(err, store.ErrNoLocation):
		return fmt.Errorf("%w: %s/%s is missing", ErrForeign, p.store, p.name())
	case errors.Is(err, store.ErrShort), err == nil && !bytes.Equal(there, p.Content()):
		return fmt.Errorf("%w: %s/%s is of another writer, such as a copy of the cluster", ErrForeign, p.store, p.name())
	default:
		return err
	}
}

// Put writes points/N. It can be repeated, since the store may have lost a response.
func (p Point) Put(ctx context.Context) error {
	if err := p.store.PutNew(ctx, p.name(), p.Content()); !errors.Is(err, store.ErrExists) {
		return err
	}
	return p.Check(ctx)
}

// Next returns the writer of the following point, whose chunks have about chunkBytes.
func (p Point) Next(chunkBytes int) *Writer {
	return &Writer{base: p, run: fmt.Sprintf("%d-", p.Number+1), blockBytes: min(1<<20, chunkBytes/4), chunkBytes: chunkBytes, pageChunks: 256}
}

// CheckWritable is store.CheckWritable.
func (w *Writer) CheckWritable(ctx context.Context) error {
	return store.CheckWritable(ctx, w.base.store, w.base.path(Ref{Object: w.newName("probe")}))
}

// Digest tells documents apart, so that a round writes only those that have changed.
func Digest(document any) string {
	h := sha256.New()
	_ = json.NewEncoder(h).Encode(document) // the upload reports that
	return hex.EncodeToString(h.Sum(nil)[:16])
}

// mustSeal reports whether a document is from before the archive was encrypted.
func (w *Writer) mustSeal(r Ref) bool { return w.base.Encrypted() && r.isClear() }

// SetState uploads the state, unless the root has it.
func (w *Writer) SetState(ctx context.Context, root *Root, state State) (err error) {
	if digest := state.Digest(); digest != root.StateDigest || w.mustSeal(root.State) {
		root.StateDigest = digest
		root.State, err = w.putDocument(ctx, "state", state)
	}
	return err
}

// SetOffsets uploads the groups, unless the root has them.
func (w *Writer) SetOffsets(ctx context.Context, root *Root, groups []Group) (err error) {
	if digest := Digest(groups); digest != root.OffsetsDigest || w.mustSeal(root.Offsets) {
		root.OffsetsDigest = digest
		root.Offsets, err = w.putDocument(ctx, "offsets", groups)
	}
	return err
}

// SetSchemas uploads the registry, which may be nil, unless the root has it.
func (w *Writer) SetSchemas(ctx context.Context, root *Root, registry *schemas.Dump) (err error) {
	if registry == nil {
		root.Schemas, root.SchemasDigest = Ref{}, ""
	} else if digest := Digest(registry); digest != root.SchemasDigest || w.mustSeal(root.Schemas) {
		root.SchemasDigest = digest
		root.Schemas, err = w.putDocument(ctx, "schemas", registry)
	}
	return err
}

// Point uploads a root, and returns its point, which Put makes visible.
func (w *Writer) Point(ctx context.Context, root Root, at, complete time.Time) (Point, error) {
	ref, err := w.putDocument(ctx, "root", root)
	if err != nil {
		return Point{}, err
	}

	number := w.base.Number + 1
	d := &pointDocument{Time: at.UTC().Truncate(time.Millisecond), Root: ref, Complete: complete.UTC().Truncate(time.Millisecond)}
	if w.base.Encrypted() {
		d.Envelope = w.base.Envelope()
		d.HasErasures = root.Erasures.Object != ""
		d.Signature = signature(w.base.access.ring.newest(), number, d.Time, d.Complete, ref)
	}
	content, err := encode(d)
	if err != nil {
		return Point{}, err
	}

	point, err := PointOf(w.base.store, w.base.Cluster, number, content)
	return point.unlocked(w.base.access), err
}
