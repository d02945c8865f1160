package quota

import (
	"hash/maphash"
	"iter"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/logging"
)

// Manager applies the quotas to the clients of one broker. It is safe for concurrent use.
type Manager struct {
	view    func() *metadata.View
	logger  *slog.Logger
	lines   logging.Limiter
	seed    maphash.Seed
	table   atomic.Pointer[table]
	buckets buckets
	// addresses holds the buckets of Connections apart, so that client ids cannot crowd them out.
	addresses buckets
	// throttled sums the throttle times of each kind, in nanoseconds.
	throttled [numKinds]atomic.Int64
}

// New returns a Manager. view returns the broker's metadata, and must not block.
func New(view func() *metadata.View, logger *slog.Logger) *Manager {
	return &Manager{view: view, logger: logger, seed: maphash.MakeSeed(),
		lines: logging.Limiter{Period: time.Minute, Lines: 10, OncePerSubject: true}}
}

// current returns the quotas that are in force.
func (m *Manager) current() *table {
	view, t := m.view(), m.table.Load()
	if t == nil || t.version != view.QuotasVersion() {
		t = newTable(view) // if two callers race and the older one wins, the next call mends that
		m.table.Store(t)
	}
	return t
}

// Accept charges a new connection to the address from which it comes. The caller must wait for the
// delay before it reads from the connection, or close it if ok is false.
func (m *Manager) Accept(host string) (delay time.Duration, ok bool) {
	t := m.current()
	if len(t.rates) == 0 {
		return 0, true
	}
	address, _ := canonicalAddress(host)
	r := t.ofAddress(m.seed, address)
	if r.rate == 0 {
		return 0, true
	}
	delay, ok = m.addresses.charge(r, 1, true)
	if delay > 0 {
		m.report(r, delay, address, "address", address)
	}
	return delay, ok
}

// canonicalAddress returns the one spelling of an IP address in which quotas are stored.
func canonicalAddress(text string) (string, bool) {
	if address := acl.ParseHost(text); address.IsValid() {
		return address.String(), true
	}
	return text, false
}

// report counts a throttle time, and logs it once a minute for a client, whose owner otherwise sees
// only that it is slow.
func (m *Manager) report(r rule, delay time.Duration, subject string, args ...any) {
	m.throttled[r.bucket.kind].Add(int64(delay))
	const message = "a client is over its quota and is throttled; see: millrace cluster quotas list"
	if args, ok := m.lines.Allow(time.Now(), message, subject, args); ok {
		m.logger.Info(message, append(args, "quota", r.bucket.kind.String(), "limit", r.rate)...)
	}
}

// Throttled yields the name of each kind of quota, with the sum of its throttle times.
func (m *Manager) Throttled() iter.Seq2[string, time.Duration] {
	return func(yield func(string, time.Duration) bool) {
		for k := range numKinds {
			if !yield(k.String(), time.Duration(m.throttled[k].Load())) {
				return
			}
		}
	}
}
