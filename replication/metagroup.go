package replication

import (
	"context"

	"github.com/millrace/millrace/replication/internal/identity/claim"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/metagroup"
	"github.com/millrace/millrace/replication/metadata"
)

// MetaGroup is this node's member of the raft group that holds the cluster's metadata. All methods
// may be called concurrently.
type MetaGroup metagroup.Group

func (m *MetaGroup) inner() *metagroup.Group { return (*metagroup.Group)(m) }

// CaughtUp returns once the view holds every change that was acknowledged before the call.
func (m *MetaGroup) CaughtUp(ctx context.Context) error { return m.inner().CaughtUp(ctx) }

// Change commits a command through the leader, and returns its result and index once the view has
// it.
func (m *MetaGroup) Change(ctx context.Context, cmd metadata.Command) (metadata.Result, uint64, error) {
	return m.inner().Change(ctx, cmd)
}

// Leader returns the group's leader, if one is known.
func (m *MetaGroup) Leader() (metadata.NodeID, bool) { return m.inner().Leader() }

// Quorum asks the leader about the group's members.
func (m *MetaGroup) Quorum(ctx context.Context) (Quorum, error) { return m.inner().Quorum(ctx) }

// View returns the metadata as this node has applied it. A view never changes.
func (m *MetaGroup) View() *metadata.View { return m.inner().View() }

// Suspects returns the processes that this node has kept out of the cluster in the last seconds.
func (m *MetaGroup) Suspects() []Suspect { return m.inner().Guard().Outsiders() }

// Suspect is a process that tries to take part in the cluster, and is kept out.
type Suspect = claim.Outsider

// RestartReason says why only a restart can help this process, empty if it needs none.
func (m *MetaGroup) RestartReason() string { return m.inner().Guard().RestartReason() }

// Waiting says what keeps this node from being a member, empty if nothing does.
func (m *MetaGroup) Waiting() string { return m.inner().Waiting() }

// BelowFloor says why this node waits for its cluster's level, and what the operator can do, or returns "".
func (m *MetaGroup) BelowFloor() string { return m.inner().BelowFloor() }

// Watch makes a non-blocking send on ch whenever the view changes.
func (m *MetaGroup) Watch(ch chan<- struct{}) (cancel func()) { return m.inner().Watch(ch) }

// Quorum describes the metadata group as its leader sees it.
type Quorum = metagroup.Quorum

// QuorumMember is one member of a Quorum.
type QuorumMember = metagroup.QuorumMember

// MetaStores keep the metadata group's log, vote and snapshots on disk.
type MetaStores = datadir.MetaStores

// StoreFactory opens the MetaStores in a directory.
type StoreFactory = datadir.StoreFactory
