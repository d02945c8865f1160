package simulation

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/testing/durability/archivecheck"
	"github.com/millrace/millrace/server"
)

// archived reports whether a seed's brokers have an archive, and the topics of their loads are tiered.
func archived(seed uint64) bool { return transactional(seed) && seed%2 == 0 }

// withArchive gives a broker the cluster's store, if there is one. Its cache and the time for which
// it keeps points are so small that each run evicts and sweeps.
func (c *cluster) withArchive(config server.Config) (context.Context, server.Config) {
	if c.store == nil {
		return context.Background(), config
	}
	config.Archive = c.store.String()
	maps.Copy(config.Settings, map[string]string{"millrace.archive.interval.ms": "700", "millrace.archive.keep.ms": "10000", "millrace.archive.cache.bytes": "1048576"})
	return store.Substitute(context.Background(), c.store), config
}

// tiered returns a topic's configs in this cluster.
func (c *cluster) tiered(configs map[string]string) map[string]string {
	if c.store == nil || configs["cleanup.policy"] == "compact" {
		return configs
	}
	all := map[string]string{protocol.TieredKey: "true", "local.retention.ms": "1000"}
	maps.Copy(all, configs)
	return all
}

var errStore = errors.New("the store has failed")

// startArchive makes the store slow, fail and lose responses, and starts a reader of old records. For
// three seconds in twelve the store is down.
func (s *simulation) startArchive() (err error) {
	if s.cluster.store == nil {
		return nil
	}
	var requests atomic.Uint64
	began := time.Now()
	s.cluster.store.Inject(func(ctx context.Context, _, _ string, serve func() error) error {
		rng := rand.New(rand.NewPCG(s.seed, requests.Add(1)))
		delay, fault := time.Duration(rng.IntN(20))*time.Millisecond, rng.IntN(150)
		if fault == 0 {
			delay *= 200
		}
		select {
		case <-time.After(delay):
		case <-ctx.Done(): // the request may arrive all the same
		}
		if fault == 1 || time.Since(began)%(12*time.Second) > 9*time.Second {
			return errStore
		} else if err := serve(); fault != 2 {
			return cmp.Or(ctx.Err(), err)
		}
		return errStore
	})
	dial := s.cluster.network.Dialer("client")
	s.archive, err = archivecheck.Start(s.cluster.store, s.faults, 300*time.Millisecond, kgo.SeedBrokers(s.cluster.kafkaAddresses()...),
		kgo.Dialer(func(ctx context.Context, _, address string) (net.Conn, error) { return dial(ctx, address) }))
	return err
}

// verifyArchive ends the store's faults, and compares it with the cluster.
func (s *simulation) verifyArchive() error {
	if s.archive != nil {
		s.cluster.store.Inject(nil)
	}
	return withLoad(s.archive, (*archivecheck.Check).Verify)
}
