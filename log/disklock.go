package log

import "sync"

// diskLock is a FIFO mutex that is held during disk I/O. The zero value is unlocked.
//
// It is not a sync.Mutex because testing/synctest treats a goroutine blocked on one as running:
// virtual time would stand still, and a simulated slow sync under the lock would never end.
type diskLock struct {
	mu      sync.Mutex
	passed  sync.Cond // uses mu; signals that serving has advanced
	next    uint32    // the next ticket to hand out
	serving uint32    // the holder's ticket; equals next if unlocked
}

// Lock blocks until all earlier callers have had the lock.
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

// TryLock takes the lock if it is free, and reports whether it did.
func (l *diskLock) TryLock() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.next != l.serving {
		return false
	}
	l.next++
	return true
}

// Unlock passes the lock to the next waiter. It panics if the lock is not held.
func (l *diskLock) Unlock() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.next == l.serving {
		panic("log: unlock of a lock that nobody holds")
	}
	l.serving++
	l.passed.Broadcast()
}
