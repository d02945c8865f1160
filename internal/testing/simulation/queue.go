package simulation

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/internal/testing/durability/queueload"
)

// queueLock is short enough that locks time out during most faults.
const queueLock = time.Second

// startQueue creates the topics of the queue load, and starts it.
func (s *simulation) startQueue() (err error) {
	incarnations := rand.New(rand.NewPCG(s.seed, 2))
	for _, t := range queueload.Topics {
		if _, err := s.cluster.create(t.Name, int(t.Partitions), s.cluster.tiered(t.Configs), incarnations.Uint64); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), recovery)
	defer cancel()
	s.queue, err = queueload.Start(ctx, queueload.Config{
		Seeds: s.cluster.kafkaAddresses(), Dial: s.cluster.network.Dialer("client"), Seed: s.seed,
		Pause: 100 * time.Millisecond, Patience: maxPatience, Lock: queueLock, Redrive: true,
	}, s.faults)
	return err
}

// withQueue is withTransactions for the queue load.
func (s *simulation) withQueue(step func(*queueload.Load, context.Context) error) error {
	return withLoad(s.queue, step)
}
