package archiver

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/archive"
)

// readTimeout is how long a consumer waits for a store that does not respond.
const readTimeout = 30 * time.Second

// downloads has two caches, so that blocks never evict the lists by which readers find them.
type downloads struct {
	*broker
	blocks   *cache[[]byte]
	lists    *cache[[]archive.Extent]
	throttle throttle
}

func newDownloads(b *broker) *downloads {
	size := b.settings().CacheBytes
	return &downloads{broker: b, blocks: newCache[[]byte](b.stopping, size-size/8), lists: newCache[[]archive.Extent](b.stopping, size/8)}
}

func (d *downloads) wait() {
	d.blocks.wait()
	d.lists.wait()
}

// sinceProgress returns how long neither cache has made progress.
func (d *downloads) sinceProgress() time.Duration {
	return min(d.blocks.sinceProgress(), d.lists.sinceProgress())
}

// block returns the batches of a block, as cache.get does.
func (d *downloads) block(p *published, e archive.Extent, w waiter) ([]byte, error) {
	return d.blocks.get(keyOf(e), e.Size, w, d.blockLoader(p, e))
}

// holdBlock returns the batches of a block, as cache.hold does.
func (d *downloads) holdBlock(p *published, e archive.Extent, w waiter) ([]byte, error) {
	return d.blocks.hold(keyOf(e), e.Size, w, d.blockLoader(p, e))
}

func (d *downloads) blockLoader(p *published, e archive.Extent) loader[[]byte] {
	return func(ctx context.Context) ([]byte, error) {
		d.throttle.take(ctx, e.Size, d.settings().FetchRate)
		ctx, cancel := context.WithTimeout(ctx, readTimeout)
		defer cancel()
		return p.Block(ctx, e.Ref)
	}
}

// list returns the chunks of a page, or the blocks of a chunk.
func (d *downloads) list(p *published, e archive.Extent, w waiter) ([]archive.Extent, error) {
	const inflation = 4 // of a compressed document
	return d.lists.get(keyOf(e), inflation*e.Size, w, func(ctx context.Context) ([]archive.Extent, error) {
		ctx, cancel := context.WithTimeout(ctx, readTimeout)
		defer cancel()
		return p.Children(ctx, e)
	})
}
