package outbox

import (
	"errors"
	"fmt"
	"log/slog"
	"time"
)

// RelayOption changes how [Outbox.Relay] works.
type RelayOption interface{ applyRelay(*relayConfig) }

type relayFunc func(*relayConfig)

func (f relayFunc) applyRelay(c *relayConfig) { f(c) }

type relayConfig struct {
	poll       time.Duration
	lease      time.Duration
	batchBytes int64
	logger     *slog.Logger
}

// PollEvery sets how often an idle relay looks for events of other processes, and a waiting relay
// for the end of the lease; default 500 ms.
func PollEvery(d time.Duration) RelayOption { return relayFunc(func(c *relayConfig) { c.poll = d }) }

// Lease sets how long after its last sign of life a relay is replaced; default 15 s, at least 1 s.
// A send or a statement may take half of it.
func Lease(d time.Duration) RelayOption { return relayFunc(func(c *relayConfig) { c.lease = d }) }

// BatchBytes bounds the events that a relay reads at a time; default 4 MiB. A larger event is read
// alone. Events that are tried again take as much once more.
func BatchBytes(n int64) RelayOption { return relayFunc(func(c *relayConfig) { c.batchBytes = n }) }

// Logger sets where a relay logs; the default, also for nil, is [slog.Default].
func Logger(l *slog.Logger) RelayOption { return relayFunc(func(c *relayConfig) { c.logger = l }) }

// newRelayConfig returns every fault of the options.
func newRelayConfig(options []RelayOption) (cfg relayConfig, faults []error) {
	cfg = relayConfig{poll: 500 * time.Millisecond, lease: 15 * time.Second, batchBytes: 4 << 20}
	for _, o := range options {
		if o != nil {
			o.applyRelay(&cfg)
		}
	}
	if cfg.poll < time.Millisecond {
		faults = append(faults, fmt.Errorf("PollEvery(%s) is less than 1ms", cfg.poll))
	}
	if cfg.lease < time.Second {
		faults = append(faults, fmt.Errorf("Lease(%s) is less than 1s", cfg.lease))
	}
	if cfg.batchBytes < 1 {
		faults = append(faults, errors.New("BatchBytes is less than 1"))
	}
	return cfg, faults
}
