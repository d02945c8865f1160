package ranking

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
)

// cluster says what is wrong with which of six brokers.
type cluster struct {
	low, impaired, drained, cutOffEnd []metadata.NodeID
}

func (c cluster) Avoids(node metadata.NodeID) bool     { return slices.Contains(c.impaired, node) }
func (c cluster) ReachesAll(node metadata.NodeID) bool { return !slices.Contains(c.cutOffEnd, node) }

func (c cluster) ranking(t *testing.T) *Ranking {
	commands := []metadata.Command{&metadata.BootstrapCluster{ClusterID: "c", Founders: 6}, &metadata.SetLevel{Level: metadata.MinLevel}}
	for node := metadata.NodeID(1); node <= 6; node++ {
		version := metadata.JoinVersion("test", metadata.NewestLevel)
		commands = append(commands, &metadata.RegisterBroker{Node: node, Incarnation: metadata.Incarnation(node), Start: 1, Session: 1, Version: version})
	}
	commands = append(commands, &metadata.EndBootstrap{})
	for _, node := range c.drained {
		commands = append(commands, &metadata.DrainBroker{Node: node, Drained: true})
	}

	state := metadata.NewState()
	for i, command := range commands {
		entry, err := metadata.EncodeCommand(metadata.Origin{}, command)
		testutil.Must(t, err)
		result, err := state.Apply(uint64(i+1), entry)
		testutil.Must(t, err, result.Err())
	}
	return &Ranking{View: state.View, Health: c, LowOnSpace: func(node metadata.NodeID) bool { return slices.Contains(c.low, node) }}
}

func requireOrder(t *testing.T, rank func(metadata.NodeID) int, bestFirst ...metadata.NodeID) {
	t.Helper()
	for i, node := range bestFirst[1:] {
		if better := bestFirst[i]; rank(better) >= rank(node) {
			t.Errorf("broker %d has rank %d, and does not come before broker %d with %d", better, rank(better), node, rank(node))
		}
	}
}

func TestOrder(t *testing.T) {
	const fit, low, sick, drained, lowAndSick, cutOff = 1, 2, 3, 4, 5, 6
	r := cluster{
		low: []metadata.NodeID{low, lowAndSick}, impaired: []metadata.NodeID{sick, lowAndSick},
		drained: []metadata.NodeID{drained}, cutOffEnd: []metadata.NodeID{cutOff},
	}.ranking(t)

	requireOrder(t, r.Of, fit, low, drained, sick, lowAndSick)
	requireOrder(t, r.ForMetadata, fit, low, drained, cutOff, sick)
	if r.Of(fit) != Fit || r.Of(cutOff) != Fit {
		t.Errorf("brokers that should keep their partitions have the ranks %d and %d", r.Of(fit), r.Of(cutOff))
	}
}
