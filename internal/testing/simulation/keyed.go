package simulation

import (
	"maps"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/testing/durability/keyedload"
	"github.com/millrace/millrace/internal/testing/durability/rawclient"
)

// keyed reports whether a seed's run has a keyed topic and schedules.
func keyed(seed uint64) bool { return transactional(seed) && seed%11 != 9 }

// startKeyed creates the topics of the keyed load and starts it, if the run has one.
func (s *simulation) startKeyed() error {
	if !s.cluster.keyed {
		return nil
	}
	incarnations := rand.New(rand.NewPCG(s.seed, 3))
	for _, t := range keyedload.Topics {
		all := maps.Clone(t.Configs)
		configs.AddKeyedDefaults(all)
		if _, err := s.cluster.create(t.Name, int(t.Partitions), all, incarnations.Uint64); err != nil {
			return err
		}
	}
	s.keyed = keyedload.Start(&rawclient.Cluster{
		Seeds: s.cluster.kafkaAddresses(), Dial: s.cluster.network.Dialer("client"), Seed: s.seed, Patience: maxPatience, Faults: s.faults,
	}, 100*time.Millisecond)
	return nil
}
