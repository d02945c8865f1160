package log

import "sync"

// diskLock is a mutex that is held while the disk is waited for. Those who wait get it in the
// order in which they came. The zero value is unlocked.
//
// It is no sync.Mutex, because testing/synctest takes a goroutine that waits for one of those as
// running: virtual time would stand still, and a simulated slow sync under the lock never end.
type diskLock struct {
	mu      sync.Mutex
	passed  sync.Cond // on mu; serving has moved
	next    uint32    // the ticket of who comes next
	serving uint32    // the ticket of the holder; next if there is none
}

// Lock waits until all who came earlier have had the lock.
func (l *diskLock) Lock() {
	l.mu.Lock()
	defer l.mu.Unlock()
	ticket := l.next
	l.next++
	for ticket != l.serving {
		if l.passed.L == nil {
			l.passed.L = &l.mu
		}
		l.passed.Wait()
	}
}

// TryLock takes the lock if nobody holds it, and reports whether it has.
func (l *diskLock) TryLock() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.next != l.serving {
		return false
	}
	l.next++
	return true
}

// Unlock passes the lock on. It panics if nobody holds it.
func (l *diskLock) Unlock() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.next == l.serving {
		panic("log: unlock of a lock that nobody holds")
	}
	l.serving++
	l.passed.Broadcast()
}
