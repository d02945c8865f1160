package login

import (
	"maps"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/server/internal/auth/sasl"
)

// At most warningLines failures of one reason are logged in each warningPeriod.
const (
	warningLines  = 20
	warningPeriod = 10 * time.Second
)

// The reasons for failures beside those of the mechanisms.
const (
	reasonMechanism sasl.Reason = "mechanism" // it is not enabled
	reasonNoSASL    sasl.Reason = "no_sasl"
	reasonExpired   sasl.Reason = "expired"
	reasonTimeout   sasl.Reason = "timeout"
	reasonEvicted   sasl.Reason = "evicted"
)

var allReasons = []sasl.Reason{sasl.BadCredentials, sasl.BadProtocol, sasl.Unavailable,
	reasonMechanism, reasonNoSASL, reasonExpired, reasonTimeout, reasonEvicted}

// Outcome is the end of one login. It holds no secret.
type Outcome struct {
	// Listener is the listener's name, and Client the client's host:port.
	Listener, Client string
	// Mechanism is "" if the client has not chosen one that is enabled.
	Mechanism string
	// User is "" after a failure with a name that no user has.
	User string
	// Groups are those of an accepted token.
	Groups principals.TokenGroups
	// Again says that the connection had logged in before.
	Again bool
	// Failure is nil after a success.
	Failure *sasl.Failure
}

// report counts and logs an outcome. Every outcome of a login passes here, once.
func (s *Service) report(o Outcome) {
	s.counts.add(o)
	if s.deps.Report != nil {
		s.deps.Report(o)
	}
	args := []any{"listener", o.Listener, "client", o.Client}
	if o.Mechanism != "" {
		args = append(args, "mechanism", o.Mechanism)
	}
	if o.User != "" {
		args = append(args, "user", o.User)
	}
	if o.Failure == nil {
		s.deps.Logger.Debug("a client logged in", append(args, "again", o.Again)...)
		return
	}
	// Each reason has its own limit, so that a flood does not hide a wrong password.
	if args, ok := s.warnings.Allow(time.Now(), string(o.Failure.Reason), "", append(args, "err", o.Failure.Error())); ok {
		s.deps.Logger.Warn("a login failed", args...)
	}
}

// Series is the labels of a count. A success has a Mechanism, and a failure a Reason.
type Series struct {
	Listener, Mechanism string
	Reason              sasl.Reason
}

// counts counts outcomes.
type counts struct {
	mu       sync.Mutex
	bySeries map[Series]int64 // guarded by mu
}

// expect creates the series of a listener, so that a rate shows their first increase too.
func (c *counts) expect(o *Options) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range o.mechanisms() {
		c.bySeries[Series{Listener: o.Listener, Mechanism: name}] += 0
	}
	for _, reason := range allReasons {
		c.bySeries[Series{Listener: o.Listener, Reason: reason}] += 0
	}
}

func (c *counts) add(o Outcome) {
	series := Series{Listener: o.Listener, Mechanism: o.Mechanism}
	if o.Failure != nil {
		series.Mechanism, series.Reason = "", o.Failure.Reason
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bySeries[series]++
}

// Counts returns how many logins have ended in each way, re-authentications included.
func (s *Service) Counts() map[Series]int64 {
	s.counts.mu.Lock()
	defer s.counts.mu.Unlock()
	return maps.Clone(s.counts.bySeries)
}
