package metagroup

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/replication/internal/identity/claim"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/state/votes"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// SkipTerms raises the metadata group's term by RecoveryTerms on the restored disk of a sole voter. That
// broker elects itself, and must not lead again in a term that it has forgotten and a follower has not.
// Among several voters, the newest disk wins and knows its terms. node is locked and not running, and
// factory is datadir.BoltStores if nil.
func SkipTerms(node *datadir.Node, factory datadir.StoreFactory) (err error) {
	stores, err := openStoppedStores(node, factory)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stores.Close()) }()

	stored := MetadataSurvivor{Cluster: node.ClusterID(), stores: stores}
	if err := stored.read(); err != nil {
		return err
	}
	if !slices.Equal(stored.voters(), []metadata.NodeID{node.ID()}) {
		return nil
	}

	term, err := storedTerm(stores)
	if err != nil {
		return err
	}
	if err := stores.SetUint64(votes.KeyCurrentTerm, term+RecoveryTerms); err != nil {
		return fmt.Errorf("store the term of the metadata group: %w", err)
	}
	return nil
}

// openStoppedStores opens the metadata stores of a stopped broker. It returns ErrNoMember if it has none.
func openStoppedStores(node *datadir.Node, factory datadir.StoreFactory) (datadir.MetaStores, error) {
	if !node.IsMember() {
		return nil, fmt.Errorf("%w: %s", ErrNoMember, node.Dir())
	}
	if factory == nil {
		factory = datadir.BoltStores
	}

	stores, err := storeDir{fs: node.FS(), path: node.Path(datadir.MetadataName), factory: factory, node: node}.open()
	if errors.Is(err, claim.ErrStaleDisk) {
		return nil, fmt.Errorf("%w: %w", ErrNoMember, err)
	}
	return stores, err
}

// storedTerm returns the current term of the metadata group, or 0 if none is stored.
func storedTerm(stores datadir.MetaStores) (uint64, error) {
	term, err := stores.GetUint64(votes.KeyCurrentTerm)
	if err != nil && err.Error() != votes.ErrNotFound.Error() {
		return 0, fmt.Errorf("read the term of the metadata group: %w", err)
	}
	return term, nil
}

// restoredLogs is what a start after an accepted restore knows of the metadata's logs. The zero value is
// ready, and all methods may be called concurrently.
type restoredLogs struct {
	// own is where this disk's log ended at the start, for its hellos. It is nil unless the disk was restored.
	own atomic.Pointer[raftutil.LogEnd]

	mu sync.Mutex
	// longest is the latest end that a voter has told. That voter may have joined after this disk's snapshot.
	longest raftutil.LogEnd
}

// readOwn reads where this disk's log ends.
func (r *restoredLogs) readOwn(stores datadir.MetaStores) error {
	last, err := stores.LastIndex()
	if err != nil {
		return fmt.Errorf("read the end of the metadata log: %w", err)
	}

	// A snapshot may have replaced the whole log.
	snapshots, err := stores.Snapshots().List()
	if err != nil {
		return fmt.Errorf("list the snapshots of the metadata: %w", err)
	}
	if len(snapshots) > 0 {
		last = max(last, snapshots[0].Index)
	}

	term, err := termOf(stores, last)
	if err != nil {
		return fmt.Errorf("read the end of the metadata log: %w", err)
	}
	r.own.Store(&raftutil.LogEnd{Term: segment.Term(term), Index: segment.Index(last)})
	return nil
}

// note takes the end of another voter's log into account.
func (r *restoredLogs) note(end raftutil.LogEnd) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if end.After(r.longest) {
		r.longest = end
	}
}

// longestEnd returns the latest end so far.
func (r *restoredLogs) longestEnd() raftutil.LogEnd {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.longest
}
