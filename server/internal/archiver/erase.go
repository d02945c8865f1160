package archiver

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
)

// This file has the steps of a round and of an upload that erase records. orders.go decides.

// packSearchTime bounds the search of the packs, which delays a point. Those that it has not read are dropped.
const packSearchTime = 10 * time.Second

// noticeOrders takes up the new orders, and asks the leaders to do without the packs that have erased records.
// It comes before the uploads, whose brokers thus know these orders too.
func (r *round) noticeOrders(ctx context.Context) error {
	if orders := unnoticed(r.root.Erasure, r.view); len(orders) > 0 {
		ctx, cancel := context.WithTimeout(ctx, packSearchTime)
		defer cancel()

		packRound := r.base.NewestChosenPack(ctx, r.root.Packs, byPartition(orders))
		r.root.Erasure = withNoticed(r.root.Erasure, orders, packRound)
	}

	r.request.DropPacks = packsToDrop(r.root.Erasure)
	return nil
}

// byPartition returns what some orders choose of each partition.
func byPartition(orders []*metadata.OrderErasure) map[archive.PartitionID]archive.Orders {
	matchers := keyMatchers{}
	all := map[archive.PartitionID]archive.Orders{}

	for _, order := range orders {
		for _, t := range order.Topics {
			for _, part := range t.Partitions {
				key := archive.PartitionID{TopicID: t.ID.String(), Partition: part.Partition}
				earlier, _ := all[key].(log.Erasures)
				all[key] = append(earlier, matchers.erasures(replication.GroupID{Topic: t.ID, Partition: part.Partition}, order)...)
			}
		}
	}
	return all
}

// keyMatchers has log.Erasure.HasKey by an order's ID, so that all partitions share one set of its keys.
type keyMatchers map[uint64]func([]byte) bool

// erasures returns some orders for the log of a partition.
func (m keyMatchers) erasures(id replication.GroupID, orders ...*metadata.OrderErasure) (all log.Erasures) {
	for _, order := range orders {
		if m[order.ID] == nil {
			m[order.ID] = order.KeyMatcher()
		}

		erasure := order.Bounds(id.Topic, id.Partition)
		erasure.HasKey = m[order.ID]
		all = append(all, erasure)
	}
	return all
}

// trackOrders notes in the new root which orders it has carried out, and forgets those that a sweep has finished.
func (r *round) trackOrders(context.Context) error {
	c := r.controller

	// The leaders may know later orders than the round's view.
	facts := orderFacts{view: c.view(), point: r.base.Number + 1, at: r.at, keptFrom: c.keptFrom.Load()}
	r.next.root.Erasure.Open = openOrders(r.next, facts)
	return nil
}

// takeOrders prepares the jobs for the orders of a view, before they read anything.
func takeOrders(view *metadata.View, jobs []*job, dropPacks int64) {
	if !view.HasOrders() {
		return
	}

	matchers := keyMatchers{}
	for _, j := range jobs {
		id := j.report.ID
		orderChunks(&j.entry, dropPacks)
		j.logOrders = matchers.erasures(id, view.OrdersAfter(j.log.Erased(), id.Topic, id.Partition)...)

		left := view.OrdersAfter(j.entry.Erased, id.Topic, id.Partition)
		switch {
		case len(left) == 0:
		case hasNoChunks(j.entry):
			// All chunks are yet to be written, and so without the records.
			j.entry.Erased = left[len(left)-1].ID
			j.entry.Erasing = archive.ErasurePass{}
		default:
			j.chunkOrders = matchers.erasures(id, passOrders(j.entry, left)...)
		}
	}
}

// withoutErased returns the batches of a read, without the chosen records that the log has yet to lose.
func (j *job) withoutErased(read log.Slice) ([]byte, error) {
	if !j.logOrders.Reach(read.First, read.Next) {
		return read.Bytes, nil
	}

	batches, _, err := archive.WithoutChosen(read.Bytes, j.logOrders)
	return batches, err
}

// eraseChunks rewrites the chunks that lose records, in what is left of the time for reading. It comes after
// the new records, and its failure does not keep those out of the point.
func (u *upload) eraseChunks(ctx context.Context, jobs []*job) {
	var group errgroup.Group
	group.SetLimit(parallelUploads)

	for _, j := range jobs {
		// In the other states a full copy is about to replace chunks.
		if len(j.chunkOrders) > 0 && j.entry.State() == archive.Appending {
			group.Go(func() error { return j.eraseChunks(ctx) })
		}
	}

	if err := group.Wait(); err != nil {
		u.fail(err)
	}
}

// eraseChunks begins or continues the entry's pass.
func (j *job) eraseChunks(ctx context.Context) error {
	u, e := j.upload, &j.entry
	if u.reading.Err() != nil {
		return nil
	}

	last := j.chunkOrders[len(j.chunkOrders)-1].ID
	if e.Erasing.Last != last {
		e.Erasing = archive.ErasurePass{Last: last}
	}

	done, err := u.writer.EraseChunks(ctx, e, j.chunkOrders, func(bytes int64) bool {
		return u.throttle.take(u.reading, j.topic, bytes, u.copyRate)
	})
	if done {
		e.Erased = last
		e.Erasing = archive.ErasurePass{}
	}
	if err == nil {
		return nil
	}

	failure := fmt.Sprintf("%s-%d may keep erased records: %v", j.topic.Name, j.report.ID.Partition, err)
	switch {
	case !errors.Is(err, archive.ErrCorrupt):
	case max(e.Erasing.Next, e.Start) >= j.report.Local:
		// The disks have all the records from the damaged object on.
		e.OrderCopy()
	default:
		failure += "; put the object back, or pass its records with: millrace topic trim"
	}

	// The error is not wrapped, since the remedy for a corrupt root does not help here.
	return errors.New(failure)
}
