package manager

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/base/syncutil"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/partition/replicaset"
	"github.com/millrace/millrace/replication/internal/partition/replicastore"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/state/votes"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

const (
	// defaultScanInterval is how often the Replacer checks that replica directories still exist.
	defaultScanInterval = 5 * time.Second
	// idlePerScan is roughly how many idle replicas one scan checks, at a few microseconds each.
	// With ten thousand replicas, each is checked within two minutes.
	idlePerScan = 500
	// maxPerRecord is how many replicas one metadata record replaces. They are created together, so
	// one that cannot be created holds up the others.
	maxPerRecord = 500
	// askConcurrency is how many leaders are asked at once. A replaced disk has lost thousands of
	// replicas, and sequential requests would take a round trip each.
	askConcurrency = 256
	// AskInterval is how often leaders are asked again about lost and removed replicas.
	AskInterval = 2 * time.Second
)

// ReplacerConfig holds the dependencies of a Replacer. All fields but ScanInterval are required.
type ReplacerConfig struct {
	Node     *datadir.Node
	Votes    *votes.File
	Replicas *replicaset.Set
	Store    *replicastore.Store
	Metadata Metadata
	Leaders  Leaders
	Members  MembersFunc
	// Dispensable reports whether the other replicas can do without a lost replica's files.
	Dispensable func(context.Context, transport.GroupID) bool
	// ScanInterval is how often to check that directories still exist. The default is 5 seconds.
	ScanInterval time.Duration
	Logger       *slog.Logger
	// Fatal stops the broker when the disk can no longer be trusted.
	Fatal func(error)
}

// Replacer finds lost replicas and has the metadata group replace them.
//
// A replica that has lost its directory, its votes or its disk has forgotten what it voted for or
// acknowledged, and never takes part again (docs/internals/repair.md#replica-identity). To its
// group it is a voter that crashed and stays down, which Raft tolerates. A new replica replaces it
// in the following steps. After a crash between any two of them, the next start continues:
//
//  1. This node finds the replica lost, either when opening it or when its manifest disappears
//     under the running process. In that case the Reconciler closes it first, so that it
//     acknowledges nothing more. What is left of the directory stays in place.
//  2. Once another replica leads the group, the Replacer asks the metadata group to give this node
//     a new replica (ReplaceReplicas). Until then the directory may be the last copy. So the
//     Replacer asks the leader, which has a majority confirm its leadership. That majority does
//     not include the lost replica, which no longer responds.
//  3. The Reconciler creates the new replica like any that joins an existing group: its record is
//     above the node's metadata index M. The old directory is quarantined first. After a crash the
//     directory is the old one, absent or partly created, and the record is still above M, so the
//     whole step is repeated. Once M has passed the record, the directory and the vote record are
//     durable, and if one is missing the replica is lost again.
//  4. The leader adds the new replica and removes the lost one (see package membership).
//
// No acknowledged record depends on the order of these steps. To Raft the new replica is another
// server, which counts for nothing until the group's own log says so.
type Replacer struct {
	config  ReplacerConfig
	scanAll chan struct{} // capacity 1: requests a scan of all directories

	// lastOffsets holds the end of each log at the last scan. Only the goroutine of Run uses it.
	lastOffsets map[*replica.Replica]segment.Offset
}

// NewReplacer returns a Replacer.
func NewReplacer(config ReplacerConfig) *Replacer {
	return &Replacer{config: config, scanAll: make(chan struct{}, 1), lastOffsets: map[*replica.Replica]segment.Offset{}}
}

// Run scans for lost replicas and requests their replacement until ctx ends.
func (r *Replacer) Run(ctx context.Context) {
	failed := make(chan struct{}, 1)
	defer r.config.Replicas.WatchFailures(failed)()
	tick := time.NewTicker(cmp.Or(r.config.ScanInterval, defaultScanInterval))
	defer tick.Stop()
	for turn := 0; ; {
		var again <-chan time.Time
		if r.replace(ctx) {
			again = time.After(AskInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-again:
		case <-failed:
		case <-r.scanAll:
			r.scan(func(*replica.Replica) bool { return true })
		case <-tick.C:
			turn++
			r.scan(r.due(turn))
		}
	}
}

// FatalFor returns the handler for fatal storage errors of the replica in dir. If the directory was
// removed under the running process, the disk is not at fault. The replica, which stops in any
// case, is then lost, and the broker keeps running. Any other error stops the broker.
func (r *Replacer) FatalFor(dir string) func(error) {
	return func(err error) {
		if errors.Is(err, fs.ErrNotExist) && !r.config.Store.HasManifest(dir) {
			syncutil.Signal(r.scanAll)
			return
		}
		r.config.Fatal(err)
	}
}

// SyncFailed handles the failure of a background sync by log.Flusher or log.Checkpointer.
//
// Topics with millrace.durability=replicated (docs/guarantees.md) acknowledge what a majority has
// in memory, and each node's Flusher syncs their logs once per interval. What a node loses when its
// machine goes down, its peers still have, unless a majority went down. Probation keeps a replica
// that lost records from electing a leader that lacks them.
func (r *Replacer) SyncFailed(err error) {
	if fatal, ok := errors.AsType[*log.FatalError](err); ok {
		r.FatalFor(fatal.Dir)(err)
	}
}

// due returns the filter of a periodic scan, which also updates lastOffsets. It selects the
// replicas that got records since the last scan, because clients may rely on those writes, and a
// share of the others in turn.
func (r *Replacer) due(turn int) func(*replica.Replica) bool {
	if len(r.lastOffsets) > r.config.Replicas.Len() {
		maps.DeleteFunc(r.lastOffsets, func(p *replica.Replica, _ segment.Offset) bool {
			running, _ := r.config.Replicas.Get(p.ID())
			return running != p
		})
	}
	turns := r.config.Replicas.Len()/idlePerScan + 1
	return func(p *replica.Replica) bool {
		before, seen := r.lastOffsets[p]
		if !seen {
			before = p.OpenedAt()
		}
		r.lastOffsets[p] = p.Log().NextOffset()

		written := r.lastOffsets[p] != before
		if written {
			p.Log().Glance()
		}
		return written || hasTurn(p.ID(), turn, turns)
	}
}

// hasTurn spreads over the turns both the partitions of one topic and many single-partition topics.
func hasTurn(group transport.GroupID, turn, turns int) bool {
	return (int(group.Partition)+int(group.Topic[0])+turn)%turns == 0
}

// scan detects files that were removed under the running process. Nothing else would notice,
// because the files are held open or are not needed for a long time.
func (r *Replacer) scan(due func(*replica.Replica) bool) {
	c := &r.config
	restored, err := c.Votes.Restore()
	switch {
	case errors.Is(err, votes.ErrFailed):
		c.Fatal(err)
	case err != nil:
		c.Logger.Error("could not look after votes.log; if it is gone, this broker's replicas are lost when it ends", "err", err)
	case restored:
		c.Logger.Warn("votes.log was removed or changed by somebody else; it was written anew, and nothing is lost")
	}
	var lost []*replica.Replica
	for _, p := range c.Replicas.All() {
		if due(p) && !c.Store.HasManifest(p.Options().Dir) {
			lost = append(lost, p)
		}
	}
	if len(lost) > 0 {
		c.Replicas.MarkLost(lost...)
	}
}

// replace requests new replicas for the lost ones whose groups have a leader on another node. It
// reports whether some have not been replaced yet.
func (r *Replacer) replace(ctx context.Context) (remaining bool) {
	c := &r.config
	candidates, remaining := r.candidates()
	asking, cancel := context.WithTimeout(ctx, timing.MetadataChange)
	defer cancel()
	var lost []metadata.LostReplica
	for i, err := range syncutil.ParallelUpTo(askConcurrency, candidates, func(l metadata.LostReplica) error {
		group := groupOfLost(l)
		if !c.Dispensable(asking, group) {
			return errStillNeeded
		}
		_, err := c.Members(asking, group)
		return err
	}) {
		if err == nil {
			lost = append(lost, candidates[i])
		}
	}
	slices.SortFunc(lost, func(a, b metadata.LostReplica) int {
		return raftutil.CompareGroups(groupOfLost(a), groupOfLost(b))
	})
	for chunk := range slices.Chunk(lost, maxPerRecord) {
		changing, cancel := context.WithTimeout(ctx, timing.MetadataChange)
		_, _, err := c.Metadata.Change(changing, &metadata.ReplaceReplicas{Node: c.Node.ID(), NodeIncarnation: c.Node.Incarnation(), Lost: chunk})
		cancel()
		if err != nil { // the change may still take effect, which a later view shows
			c.Logger.Warn("lost replicas could not be replaced yet", "replicas", len(lost), "err", err)
			return true
		}
		c.Logger.Info("lost replicas are replaced: new ones learn everything from their groups", "replicas", len(chunk))
	}
	return remaining
}

func groupOfLost(l metadata.LostReplica) transport.GroupID {
	return transport.GroupID{Topic: l.Topic, Partition: l.Partition}
}

var errStillNeeded = errors.New("the other replicas may still need the lost replica's files")

// candidates returns the lost replicas whose groups are known to have a leader on another node, and
// whether any lost replica needs a replacement.
func (r *Replacer) candidates() (candidates []metadata.LostReplica, needed bool) {
	c := &r.config
	failures := c.Replicas.Failures()
	view := c.Metadata.View() // read second: an older view may lack an added partition
	for group, f := range failures {
		topic, ok := view.Topic(group.Topic)
		if !f.Lost() || !ok || !slices.ContainsFunc(topic.Partitions[group.Partition].Replicas, func(m metadata.Replica) bool {
			return m.Node == c.Node.ID() && m.Incarnation == f.Incarnation
		}) {
			continue // not lost, deleted, already replaced, or leaving and so in no need of a successor
		}
		needed = true
		if leader, ok := c.Leaders.Leader(group.Topic, group.Partition); ok && leader.Node != c.Node.ID() {
			candidates = append(candidates, metadata.LostReplica{Topic: group.Topic, Partition: group.Partition,
				Incarnation: f.Incarnation, Successor: uint64(datadir.NewIncarnation())})
		}
	}
	return candidates, needed
}
