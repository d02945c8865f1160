package durability

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/segment/vfs"
)

// AwaitFolders waits until the replicas of a topic in the data directories of running brokers reach
// the log ends. Call it before stopping the brokers for [Ledger.CheckFolders]: an acknowledgement
// needs only a majority, and a follower that is in sync may still lack the last records.
func AwaitFolders(ctx context.Context, fsys vfs.FS, folders map[int]string, topic string, ends []int64) error {
	for node, folder := range folders {
		replicas, err := FindReplicas(fsys, folder, node, topic)
		if err != nil {
			return err
		}

		for _, r := range replicas {
			if int(r.Partition) >= len(ends) {
				continue // CheckFolders reports it
			}
			if err := r.await(ctx, ends[r.Partition]); err != nil {
				return err
			}
		}
	}
	return nil
}

// await waits until the replica holds everything below an offset.
func (r Replica) await(ctx context.Context, end int64) error {
	for !r.Reaches(end) {
		if !timeutil.Sleep(ctx, 20*time.Millisecond) {
			return fmt.Errorf("%s does not reach offset %d: %w", r, end, context.Cause(ctx))
		}
	}
	return nil
}

// CheckFolders reads the segment files of a topic's partitions, up to the log ends, and checks them
// against the ledger and one another. folders are the data directories of stopped brokers, by node.
// Each partition must have the given number of replicas. It returns how much was read.
func (l *Ledger) CheckFolders(fsys vfs.FS, folders map[int]string, topic string, replicas int, ends []int64) (records, bytes int64, err error) {
	found := make([][]Replica, len(ends))
	for node, folder := range folders {
		rs, err := FindReplicas(fsys, folder, node, topic)
		if err != nil {
			return 0, 0, err
		}
		for _, r := range rs {
			if int(r.Partition) >= len(found) {
				return 0, 0, fmt.Errorf("%s was never made", r)
			}
			if r.WasDoubtful() {
				l.faults.Add(CE, "%s met an end that it could not judge, without a power cut", r)
			}
			found[r.Partition] = append(found[r.Partition], r)
		}
	}
	for p, rs := range found {
		if len(rs) != replicas {
			return 0, 0, fmt.Errorf("partition %d has %d replicas on disk, not %d", p, len(rs), replicas)
		}
		for _, c := range l.CheckAll(rs, ends[p]) {
			records, bytes = records+c.Records, bytes+c.Bytes
		}
	}
	return records, bytes, nil
}
