package login

import (
	"hash/maphash"
	"sync"
	"time"
)

const (
	// maxDelay is where the doubling of a failure's delay ends. It leaves time for a login.
	maxDelay = 5 * time.Second
	// forgetAfter is how long after the last failure the delay starts from the beginning.
	forgetAfter = time.Minute
	// generationSize is half of the most addresses and names that are remembered.
	generationSize = 8192
)

// penalties remembers the recent failures of each address and name. It never locks anybody out: a
// correct password at most waits as long as a wrong one does.
type penalties struct {
	seed maphash.Seed // names are kept as hashes, since they may be long, or mistyped passwords

	mu sync.Mutex
	// A full recent becomes older, whose entries are dropped. Both are guarded by mu.
	recent, older map[uint64]penalty
}

// penalty is the last failure of an address and name.
type penalty struct {
	delay time.Duration
	due   time.Time // of its response
}

func newPenalties() *penalties {
	return &penalties{seed: maphash.MakeSeed(), recent: map[uint64]penalty{}}
}

// fail counts a failure and returns when to respond to it. first is the delay of a first failure.
func (p *penalties) fail(host, name string, first time.Duration) time.Time {
	key, now := p.key(host, name), time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	next := penalty{delay: first}
	if last := p.takeLocked(key); now.Before(last.due.Add(forgetAfter)) {
		next.delay = max(first, min(2*last.delay, maxDelay))
	}
	next.due = now.Add(next.delay)
	if len(p.recent) >= generationSize {
		p.recent, p.older = map[uint64]penalty{}, p.recent
	}
	p.recent[key] = next
	return next.due
}

// succeed forgets the failures, and returns when to respond to the success: not before the last
// failure. Otherwise a client that guesses would take a slow response for a failure and not wait.
func (p *penalties) succeed(host, name string) time.Time {
	key := p.key(host, name)
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.takeLocked(key).due
}

func (p *penalties) key(host, name string) uint64 {
	return maphash.Comparable(p.seed, [2]string{host, name})
}

// takeLocked removes and returns an entry, or the zero value.
func (p *penalties) takeLocked(key uint64) penalty {
	last, ok := p.recent[key]
	if !ok {
		last = p.older[key]
	}
	delete(p.recent, key)
	delete(p.older, key)
	return last
}
