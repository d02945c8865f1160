package host

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/diskerr"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/syncutil"
	"github.com/millrace/millrace/replication/transport"
)

// repairManager implements repair.Manager.
type repairManager struct{ h *Host }

func (m repairManager) Failure(group transport.GroupID) error {
	return m.h.ReplicaFailed(group.Topic, group.Partition)
}

func (m repairManager) LogOptions(a datadir.Assignment) log.Options { return m.h.logOptions(a) }

func (m repairManager) StorageFailed(dir string, err error) { m.h.fatalFor(dir)(err) }

func (m repairManager) Reopen(group transport.GroupID, cause *log.CorruptionError) {
	h := m.h
	h.mu.Lock()
	defer h.mu.Unlock()
	if diskerr.Corruption(h.failed[group].err) == cause {
		delete(h.failed, group)
		syncutil.Signal(h.poke)
	}
}

func (m repairManager) MarkLost(group transport.GroupID, cause *log.CorruptionError) bool {
	h := m.h
	h.mu.Lock()
	defer h.mu.Unlock()
	f := h.failed[group]
	if diskerr.Corruption(f.err) != cause {
		return false
	}
	h.failed[group] = failure{f.incarnation, fmt.Errorf("%w: %s", ErrLostReplica, cause.Error())}
	syncutil.Signal(h.lost)
	return true
}

func (m repairManager) Abandon(p *replica.Replica) bool {
	h := m.h
	h.mu.Lock()
	defer h.mu.Unlock()
	defer syncutil.Signal(h.poke)
	if slices.Contains(h.gone, p) {
		return false
	}
	h.gone = append(h.gone, p)
	return true
}
