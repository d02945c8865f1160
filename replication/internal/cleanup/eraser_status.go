package cleanup

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// This file tells what a node's data directory may still have of an erasure's records. It goes by the directories
// on the disk, and not by the metadata alone, since a replica that was moved or deleted keeps its files for a while.

// waitTexts has tags.ErasureReplica.Pending for each wait.
var waitTexts = map[log.ErasureWait]string{
	log.AwaitsRecords:     "it is catching up",
	log.AwaitsRoll:        "it waits for its leader",
	log.AwaitsTransaction: "a transaction is open",
	log.AwaitsHorizon:     "it waits for the other replicas, five minutes at most",
	log.AwaitsNothing:     "its segments are being rewritten",
}

// Status returns how far this node has come with the orders of an erasure. It fails if it cannot list the replicas,
// or cannot blank what the journal has of those that have left.
func (e *Eraser) Status(view *metadata.View, number uint64) (tags.ErasureStatus, error) {
	dirs, err := e.replicaDirs()
	if err != nil {
		return tags.ErasureStatus{}, err
	}

	// A replica that is no longer listed counts as clean, so the journal must not have its records either.
	if err := e.blankDeparted(); err != nil {
		return tags.ErasureStatus{}, err
	}

	status := tags.ErasureStatus{Tombstones: e.tombstoneWait(view, number)}
	names := map[transport.GroupID]string{}
	for order := range view.Orders() {
		if order.Erasure != number {
			continue
		}

		status.Orders++
		for _, t := range order.Topics {
			for _, p := range t.Partitions {
				names[transport.GroupID{Topic: t.ID, Partition: p.Partition}] = t.Name
			}
		}
	}

	for id := range names {
		dir, isOnDisk := dirs[id]
		if !isOnDisk && !e.isAssigned(view, id) {
			continue
		}

		// The directory is read first. Otherwise a snapshot could replace a clean log between the two looks.
		var files log.Unerasable
		if isOnDisk {
			if files, err = log.FindUnerasable(e.config.Node.FS(), dir); err != nil {
				return tags.ErasureStatus{}, err
			}
		}

		state := tags.ErasureReplica{Topic: names[id], Partition: id.Partition, Pending: "it is receiving a snapshot"}
		if !files.IsSeeding {
			state.Pending = e.pendingOf(view, number, id)
		}

		status.Leftovers = append(status.Leftovers, files.Torn...)
		status.Replicas = append(status.Replicas, state)
	}

	quarantined, err := e.quarantined()
	status.Leftovers = append(status.Leftovers, quarantined...)
	slices.Sort(status.Leftovers)
	return status, err
}

// tombstoneWait returns until when an erasure's last tombstones stay, or nil if it has no deferred order.
func (e *Eraser) tombstoneWait(view *metadata.View, number uint64) *tags.ErasureTombstoneWait {
	var dues, deadlines []time.Time
	for _, d := range e.cleaner.config.Policies.deferrals(view) {
		if d.order.Erasure == number {
			dues = append(dues, d.due.UTC())
			deadlines = append(deadlines, d.deadline.UTC())
		}
	}

	if len(dues) == 0 {
		return nil
	}
	return &tags.ErasureTombstoneWait{Due: slices.MaxFunc(dues, time.Time.Compare), Deadline: slices.MaxFunc(deadlines, time.Time.Compare)}
}

// replicaDirs returns the directory of each replica that is on the disk.
func (e *Eraser) replicaDirs() (map[transport.GroupID]string, error) {
	var failures segment.Audit
	dirs := map[transport.GroupID]string{}
	for _, dir := range datadir.ReplicaDirs(e.config.Node.FS(), e.config.Node.Dir(), &failures) {
		if partition, topic, ok := datadir.ParseReplicaDir(filepath.Base(dir)); ok {
			dirs[transport.GroupID{Topic: topic, Partition: partition}] = dir
		}
	}

	if len(failures.Findings) > 0 {
		return nil, errors.New("the directories of the replicas cannot be listed")
	}
	return dirs, nil
}

// quarantined returns the paths in the quarantine. Any of them may have records of any topic, as a journal has.
func (e *Eraser) quarantined() (paths []string, _ error) {
	dir := e.config.Node.Path(datadir.QuarantineName)
	names, err := e.config.Node.FS().List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}

	for _, name := range names {
		paths = append(paths, filepath.Join(dir, name))
	}
	return paths, err
}

// isAssigned reports whether this node is to have a replica of a partition.
func (e *Eraser) isAssigned(view *metadata.View, id transport.GroupID) bool {
	topic, exists := view.Topic(id.Topic)
	isHere := func(r metadata.Replica) bool { return r.Node == e.config.Node.ID() }
	return exists && slices.ContainsFunc(topic.Partitions[id.Partition].Replicas, isHere)
}

// pendingOf returns why a replica has yet to carry out an order of an erasure, or "".
func (e *Eraser) pendingOf(view *metadata.View, number uint64, id transport.GroupID) string {
	p, runs := e.cleaner.config.Replicas.Get(id)
	if !runs {
		return "it is not running"
	}

	l := p.Log()
	left := view.OrdersAfter(l.Erased(), id.Topic, id.Partition)
	if !slices.ContainsFunc(left, func(o *metadata.OrderErasure) bool { return o.Erasure == number }) {
		return ""
	}

	if err := e.failureOf(p); err != nil {
		return "it has failed: " + err.Error()
	}
	return waitTexts[l.ErasureWait(boundsOf(left[0], p))]
}

func (e *Eraser) failureOf(p *replica.Replica) error {
	if err := p.Failed(); err != nil {
		return err
	}

	e.mu.Lock()
	defer e.mu.Unlock()
	return e.pending[p].failure
}
