package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/transporttest"
)

// virtualFounders are the configurations of three brokers for a synctest bubble.
func virtualFounders(t *testing.T) []Config { return foundersOn(t, transporttest.New(), 3) }

// foundersOn returns the configurations of brokers that found a cluster on a network in memory.
func foundersOn(t *testing.T, network *transporttest.Network, brokers int) (configs []Config) {
	var join []string
	for i := range brokers {
		join = append(join, fmt.Sprintf("host%d:2", i+1))
	}

	for id := int32(1); int(id) <= brokers; id++ {
		host := fmt.Sprintf("host%d", id)
		configs = append(configs, onTestFS(t, Config{
			NodeID: id, DataDir: t.TempDir(), KafkaAddr: host + ":1", RPCAddr: host + ":2", HTTPAddr: noHTTP,
			Join: slices.Clone(join), Dial: network.Dialer(host),
			Listen: func(_, address string) (net.Listener, error) { return network.Listen(address) },
		}))
	}
	return configs
}

func openOnly(t *testing.T, config Config) *Broker {
	t.Helper()
	b, err := Open(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Kill() })
	return b
}

// On virtual time disks and network take none, so all that a start takes is pauses. A rare order of
// goroutines leaves a connection to the next ping, so the best of some starts counts.
func TestANewClusterWaitsForNoLongTimer(t *testing.T) {
	var times []time.Duration
	for len(times) < 10 {
		synctest.Test(t, func(t *testing.T) {
			begin := time.Now()
			var brokers []*Broker
			for _, config := range virtualFounders(t) {
				brokers = append(brokers, openOnly(t, config))
			}
			for _, b := range brokers {
				if err := b.WaitReady(t.Context()); err != nil || !closed(b.Ready()) {
					t.Fatalf("WaitReady: %v; Ready is closed: %t", err, closed(b.Ready()))
				}
			}
			times = append(times, time.Since(begin))
		})
		if times[len(times)-1] < 30*time.Millisecond {
			return
		}
	}
	t.Errorf("three brokers were ready after %v, want less than 30ms", times)
}

func TestWaitReadySaysWhatIsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		configs := virtualFounders(t)
		waitsFor := func(b *Broker, want string) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if err := b.WaitReady(ctx); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), want) {
				t.Errorf("%v; want a time-out that says %q", err, want)
			}
		}
		brokers := []*Broker{openOnly(t, configs[0]), openOnly(t, configs[1])}
		waitsFor(brokers[0], "broker 1 is not ready (context deadline exceeded): host3:2 does not answer")
		brokers = append(brokers, openOnly(t, configs[2]))
		for _, b := range brokers {
			if err := b.WaitReady(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		if err := brokers[0].WaitReady(ended); err != nil {
			t.Errorf("a ready broker and a context that has ended: %v", err)
		}
		for _, b := range brokers {
			b.Kill()
		}
		waitsFor(openOnly(t, configs[0]), "no quorum")
	})
}

func TestWaitReadySaysWhyTheBrokerStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		configs := virtualFounders(t)
		closing, failing := openOnly(t, configs[0]), openOnly(t, configs[1])
		time.AfterFunc(time.Second, func() { closing.Close() })
		if err := closing.WaitReady(t.Context()); fmt.Sprint(err) != "broker 1 has stopped: it was closed" {
			t.Errorf("closed: %v", err)
		}
		broken := errors.New("the disk is broken")
		failing.fatal <- broken
		if err := failing.WaitReady(t.Context()); !errors.Is(err, broken) {
			t.Errorf("failed: %v", err)
		}
	})
}
