package archiver

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/server/internal/routing"
)

// fullCache has room for one block, which a reader has begun.
type fullCache struct {
	*testing.T
	cache     *cache[int64]
	reader    wakeCount
	downloads wakeCount
}

const begunBlock, otherBlock = 1, 2

func newFullCache(t *testing.T) *fullCache {
	c := &fullCache{T: t, cache: newCache[int64](t.Context(), 1000)}
	c.expect(c.cache.hold, begunBlock, routing.ErrLoading, 1)
	c.expect(c.cache.hold, begunBlock, nil, 1)
	return c
}

// expect reads a block, and checks the error and how many downloads there have been a moment later.
func (c *fullCache) expect(read func(cacheKey, int64, waiter, loader[int64]) (int64, error), block int64, want error, downloads int64) {
	c.Helper()
	_, err := read(cacheKey{end: block}, 1000, &c.reader, func(context.Context) (int64, error) { return c.downloads.Add(1), nil })

	time.Sleep(time.Second)
	if err != want || c.downloads.Load() != downloads {
		c.Errorf("block %d: got %v and %d downloads, want %v and %d", block, err, c.downloads.Load(), want, downloads)
	}
}

func TestASlowReaderKeepsItsBlockUntilItHasFinished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFullCache(t)
		time.Sleep(time.Hour)
		c.expect(c.cache.hold, otherBlock, routing.ErrLoading, 1)
		c.expect(c.cache.hold, begunBlock, nil, 1)

		c.cache.release(cacheKey{end: begunBlock})
		c.expect(c.cache.hold, otherBlock, routing.ErrLoading, 2)
		c.expect(c.cache.hold, otherBlock, nil, 2)
	})
}

func TestASearchDoesNotEndAReadersHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFullCache(t)
		c.expect(c.cache.get, begunBlock, nil, 1)
		c.expect(c.cache.hold, otherBlock, routing.ErrLoading, 1)
	})
}

func TestAReaderThatNeverFinishesDelaysAnotherOnlyByTheHoldTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFullCache(t)
		c.expect(c.cache.get, otherBlock, routing.ErrLoading, 1)
		c.expect(c.cache.hold, begunBlock, nil, 1)
		if silence := c.cache.sinceProgress(); silence > time.Second {
			t.Errorf("the wait for memory counts as %s of a silent store", silence)
		}

		time.Sleep(holdTime - 3*time.Second)
		c.expect(c.cache.get, otherBlock, nil, 2)
	})
}
