package readers

import (
	"context"
	"log/slog"
	"math"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/groups"
	"github.com/millrace/millrace/server/internal/txnrpc"
)

// twoCoordinators is broker 1 of a cluster in which broker N leads partition N-1 of the offsets topic.
// No group exists.
type twoCoordinators struct {
	txnrpc.Cluster
	view *metadata.View

	secondHasNoLeader bool
	secondFails       error
}

func (c *twoCoordinators) Node() metadata.NodeID                          { return 1 }
func (c *twoCoordinators) View() *metadata.View                           { return c.view }
func (c *twoCoordinators) Demand(...replication.GroupID)                  {}
func (c *twoCoordinators) Handle(replication.Method, replication.Handler) {}

func (c *twoCoordinators) Leader(_ segment.TopicID, partition int32) (replication.LeaderInfo, bool) {
	return replication.LeaderInfo{Node: metadata.NodeID(partition + 1)}, partition == 0 || !c.secondHasNoLeader
}

func (c *twoCoordinators) Call(context.Context, metadata.NodeID, replication.Class, replication.Method, []byte) ([]byte, error) {
	return encode(groups.Slowest{}), c.secondFails
}

func (c *twoCoordinators) SlowestReaders(context.Context, groups.ReadersQuestion) (groups.Slowest, error) {
	return groups.Slowest{}, nil
}

func (c *twoCoordinators) Backlogs(context.Context, []replication.Position, bool) map[replication.Position]replication.Backlog {
	return nil
}

func (c *twoCoordinators) ArchivedBelow(replication.GroupID) segment.Offset { return math.MaxInt64 }

func TestNoAnswerMeansWait(t *testing.T) {
	fake := apitest.NewCluster(t, 2)
	onFirst := metadata.Partition{Replicas: []metadata.Replica{{Node: 1, Incarnation: 1, NodeIncarnation: 1}}}
	fake.MustChange(&metadata.CreateTopic{Name: protocol.OffsetsTopic, ID: segment.TopicID{15: 9}, Internal: true,
		Partitions: []metadata.Partition{onFirst, onFirst}})

	unknownMethod := &replication.RemoteError{Code: replication.CodeUnknownMethod}
	for name, c := range map[string]struct {
		cluster twoCoordinators
		want    segment.Offset
	}{
		"all answer":              {want: 7},
		"a shard has no leader":   {cluster: twoCoordinators{secondHasNoLeader: true}},
		"a coordinator is silent": {cluster: twoCoordinators{secondFails: context.DeadlineExceeded}},
		"a coordinator is older":  {cluster: twoCoordinators{secondFails: unknownMethod}},
	} {
		cluster := &c.cluster
		cluster.view = fake.View()

		var service Service
		service.Attach(Deps{Cluster: cluster, Groups: cluster, Leaders: cluster, ArchivedBelow: cluster.ArchivedBelow, Logger: slog.New(slog.DiscardHandler)})
		expired := replication.Expiry{ID: replication.GroupID{Topic: segment.TopicID{15: 8}}, End: 7}
		limits := service.Disks().Limits(t.Context(), time.Now(), []replication.Expiry{expired})
		if got := limits[expired.ID]; got != c.want {
			t.Errorf("%s: records go up to %d, want %d", name, got, c.want)
		}
	}
}
