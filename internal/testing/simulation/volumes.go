package simulation

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
)

const (
	// bulkTopic gets more bytes than a small volume holds. Its retention keeps a tenth of one.
	bulkTopic = "bulk"
	// smallVolume is the free space of a small volume, in bytes.
	smallVolume = 8 << 20
	// bulkBatch is the size of a batch of bulkTopic, in bytes.
	bulkBatch = 64 << 10
	// bulkPause is the time between two of them. It lets retention keep pace with the writes.
	bulkPause = 40 * time.Millisecond
)

// shrinkVolumes gives all brokers small volumes, and writes more than fits while one broker is down.
// Writes must go on, and that broker must catch up when it returns.
func (o *operator) shrinkVolumes() error {
	configs := map[string]string{"retention.bytes": strconv.Itoa(smallVolume / 10)}
	if o.rng.IntN(2) == 0 { // Otherwise one segment may be larger than the volume.
		configs["segment.bytes"] = strconv.Itoa(smallVolume / 20)
	}
	bulk, err := o.create(bulkTopic, 1, configs, o.rng.Uint64)
	if err != nil {
		return err
	}
	if err := o.awaitWhole(); err != nil {
		return err
	}

	o.trace.add("each volume has %d bytes free, and %s has %v", smallVolume, bulkTopic, configs)
	for _, n := range o.nodes {
		n.Disk().SetFree(smallVolume)
	}

	nodes := o.shuffled()
	absent, survivor := nodes[0], nodes[1]
	o.end(absent)
	if err := o.writeBulk(bulk.ID, smallVolume*3/4); err != nil {
		return err
	}
	if o.rng.IntN(2) == 0 {
		if err := o.restart(survivor); err != nil {
			return err
		}
	}
	if err := o.writeBulk(bulk.ID, smallVolume/2); err != nil {
		return err
	}

	if err := o.startWithCrashes(absent); err != nil {
		return err
	}
	return o.awaitCaughtUp(absent, bulk.ID)
}

// writeBulk writes so many bytes to a topic. It retries each batch for the time of a recovery.
func (o *operator) writeBulk(id segment.TopicID, bytes int) error {
	for written := 0; written < bytes; written += bulkBatch {
		var refusal error
		acknowledged := func() bool {
			refusal = o.proposeBulk(id)
			return refusal == nil
		}

		if !within(recovery, acknowledged) {
			o.faults.Add(durability.LV, "%s acknowledges nothing for %v: %v", bulkTopic, recovery, refusal)
			return fmt.Errorf("writes stop, though retention keeps only %d bytes", smallVolume/10)
		}
		time.Sleep(bulkPause)
	}

	o.trace.add("%s has got %d more bytes", bulkTopic, bytes)
	return nil
}

// proposeBulk sends one batch to the leader of a topic, and waits for the outcome.
func (o *operator) proposeBulk(id segment.TopicID) error {
	ctx, cancel := context.WithTimeout(context.Background(), maxPatience)
	defer cancel()

	for _, n := range o.nodes {
		r, _ := n.replicaOf(id, 0)
		if r == nil || !r.Leadership().Ready {
			continue
		}

		record := segment.Record{Timestamp: time.Now().UnixMilli(), Value: make([]byte, bulkBatch)}
		batch := segment.Build([]segment.Record{record}, segment.BuildOptions{})
		_, err := await(ctx, r.Propose(ctx, batch, replication.Guard{}))
		return err
	}
	return replication.ErrNotLeader
}

// awaitCaughtUp waits until a node has a topic's log up to where each other node has it.
func (o *operator) awaitCaughtUp(n *node, id segment.TopicID) error {
	caughtUp := func() bool {
		own, _ := n.replicaOf(id, 0)
		for _, other := range o.others(n) {
			theirs, _ := other.replicaOf(id, 0)
			if own == nil || theirs == nil || own.Log().HighWatermark() < theirs.Log().HighWatermark() {
				return false
			}
		}
		return true
	}

	if !within(recovery, caughtUp) {
		return fmt.Errorf("%s does not catch up with %s", n, bulkTopic)
	}
	return nil
}
