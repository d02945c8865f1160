package oauth

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// fetchPause is the least time from one fetch of the keys to the next, however many tokens fail.
const fetchPause = 10 * time.Second

// keyCache holds the provider's keys. Only run fetches them.
type keyCache struct {
	source  *keySource
	refresh time.Duration
	logger  *slog.Logger
	wanted  chan struct{} // asks run for a fetch

	mu      sync.Mutex // guards the rest
	keys    []jose.JSONWebKey
	err     error         // of the last fetch
	next    time.Time     // the earliest start of the next fetch
	fetched chan struct{} // closed when the fetch that is wanted or running ends; nil if none is
}

func newKeyCache(source *keySource, refresh time.Duration, logger *slog.Logger) *keyCache {
	return &keyCache{source: source, refresh: max(refresh, fetchPause), logger: logger, wanted: make(chan struct{}, 1), fetched: make(chan struct{})}
}

// current returns the keys in force, and the error of the last fetch.
func (c *keyCache) current() ([]jose.JSONWebKey, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.keys, c.err
}

// awaitFresh waits for a fetch, unless one has ended within fetchPause. Its error is that of ctx.
func (c *keyCache) awaitFresh(ctx context.Context) error {
	c.mu.Lock()
	if c.fetched == nil && !time.Now().Before(c.next) {
		c.fetched = make(chan struct{})
		c.wanted <- struct{}{} // it is empty while fetched is nil
	}
	fetched := c.fetched
	c.mu.Unlock()
	if fetched == nil {
		return nil
	}
	select {
	case <-fetched:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c *keyCache) run(ctx context.Context) {
	if c.source.unprotected() {
		c.logger.Warn("the keys for tokens come without TLS, so whoever can alter that traffic can log in as anybody; use an https URL", "url", c.source.url)
	}
	for ctx.Err() == nil {
		wait := c.refresh
		if c.fetch(ctx) != nil {
			wait = fetchPause
		}
		select {
		case <-time.After(wait):
		case <-c.wanted:
		case <-ctx.Done():
		}
	}
}

// fetch replaces the keys. After a failure the known ones stay, unless the provider lists none.
func (c *keyCache) fetch(ctx context.Context) error {
	c.mu.Lock()
	if c.fetched == nil {
		c.fetched = make(chan struct{})
	}
	select {
	case <-c.wanted: // it came at the same time as the timer
	default:
	}
	before := c.err
	c.mu.Unlock()

	keys, err := c.source.fetch(ctx)
	switch {
	case ctx.Err() != nil:
	case err != nil && before == nil:
		c.logger.Warn("cannot get the keys for tokens; those that are known still count, and the broker keeps trying", "err", err)
	case err == nil && before != nil:
		c.logger.Info("got the keys for tokens", "keys", len(keys))
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil || errors.Is(err, errNoKeys) {
		c.keys = keys
	}
	close(c.fetched)
	c.err, c.next, c.fetched = err, time.Now().Add(fetchPause), nil
	return err
}
