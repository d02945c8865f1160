package backup

import (
	"encoding/hex"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/testing/erasetest"
	"github.com/millrace/millrace/internal/tools/copier"
	"github.com/millrace/millrace/internal/tools/transfer"
	"github.com/millrace/millrace/segment"
)

// restoredOffsets returns which offsets a restore keeps of the records a, b and c, which have term 3 and timestamp 1000.
func restoredOffsets(t *testing.T, erasures topicErasures) (offsets []segment.Offset) {
	batch := ops.NewBatch()
	for _, key := range []string{"a", "b", "c"} {
		ops.AddRecord(&batch, kmsg.Record{Key: []byte(key)})
	}
	batch.PartitionLeaderEpoch = 3
	batch.FirstTimestamp = 1000
	batch.MaxTimestamp = 1000

	// A backup has what a converter has made of the source's batches.
	stored, _, err := new(copier.Converter).Convert(copier.Page{Batches: ops.EncodeBatch(&batch), Stable: 3})
	if err != nil {
		t.Fatal(err)
	}

	page := got(erasures.without(0, copier.Page{Batches: stored, Stable: 3}))
	_, _, err = segment.Filter(page.Batches, func(r segment.Record) bool {
		offsets = append(offsets, r.Offset)
		return true
	})
	if err != nil {
		t.Fatal(err)
	}

	if last := offsets[len(offsets)-1]; page.Stable != int64(last)+1 {
		t.Errorf("the page ends at %d, and its last record is at %d", page.Stable, last)
	}
	return offsets
}

func TestARestoreLeavesOutOnlyWhatWasChosen(t *testing.T) {
	own, sibling := [16]byte{1}, [16]byte{2}
	backedUp := time.Unix(1000, 0)
	before, after := backedUp.Add(-time.Minute), backedUp.Add(time.Minute)
	all, withoutC := []segment.Offset{0, 1, 2}, []segment.Offset{0, 1}

	byKey := func(end int64, term int32) tags.ErasurePartition { return tags.ErasurePartition{End: end, Term: term} }
	byOffset := func(timestamp int64) tags.ErasurePartition {
		return tags.ErasurePartition{End: 3, Term: 5, Offsets: []int64{2}, Stamps: []uint16{tags.ErasureStamp(timestamp)}}
	}

	for name, c := range map[string]struct {
		id, origin [16]byte
		time       time.Time
		part       tags.ErasurePartition
		want       []segment.Offset
	}{
		"its key":                                     {own, own, before, byKey(3, 3), withoutC},
		"its key, before it was written":              {own, own, before, byKey(2, 3), all},
		"its key, before a forced recovery":           {own, own, before, byKey(3, 2), all},
		"its offset":                                  {own, own, after, byOffset(1000), withoutC},
		"its offset, which a recovery has reused":     {own, own, after, byOffset(2000), all},
		"its key in a copy, with that copy's term":    {sibling, own, after, byKey(3, 1), withoutC},
		"its key in a copy, before the backup":        {sibling, own, before, byKey(3, 3), all},
		"its offset in a copy":                        {sibling, own, after, byOffset(1000), withoutC},
		"its offset in a copy that has another there": {sibling, own, after, byOffset(2000), all},
		"its key in another topic of the same name":   {sibling, sibling, after, byKey(3, 3), all},
	} {
		order := tags.ErasureOrder{ID: 1, Time: c.time}
		order.Topics = []tags.ErasureTopic{{ID: c.id, Origin: c.origin, Name: "t", Partitions: []tags.ErasurePartition{c.part}}}
		if len(c.part.Offsets) == 0 {
			hash := tags.ErasureKeyHash(order.Salt, []byte("c"))
			order.Keys = hash[:]
		}

		saved := archive.Topic{Name: "t", ID: hex.EncodeToString(own[:])}
		have := restoredOffsets(t, erasuresFor(saved, saved.Name, backedUp, []tags.ErasureOrder{order}))
		if !slices.Equal(have, c.want) {
			t.Errorf("an erasure of %s: the restore has %v, want %v", name, have, c.want)
		}
	}
}

func TestARestoreGoesOnOnlyWithTheSameErasures(t *testing.T) {
	r := newRig(t)
	r.Create(r.Source, "t")
	r.Produce(r.Source, "t", "a= secret= b=")
	location := r.backup()

	// The first run ends before it has made the topic writable.
	saved := got(archive.Open(r.Context(), location, "", time.Time{}))
	first := got(PlanRestore(r.Context(), r.options(r.Target), saved, RestoreOptions{}))
	r.Must(first.createTopics(r.Context(), false))
	r.Must(first.identifyTopics(r.Context()))
	r.Must(first.restoreRecords(r.Context(), new(transfer.Work)))
	r.Fails(erasetest.Erase(r.Context(), r.Target.Kgo(), "t", "secret"), "the restore of t is unfinished")

	r.Must(erasetest.Erase(r.Context(), r.Source.Kgo(), "t", "secret"))
	listed := RestoreOptions{HasErasures: true, Erasures: got(r.on(r.Source).cluster.Orders(r.Context(), tags.ErasureRead{Whole: true}))}
	_, err := r.restore(location, listed)
	r.Fails(err, "with other erasures")

	r.Must(r.Target.Admin().Delete(r.Context(), "t"))
	got(r.restore(location, listed))
	r.Holds("t", "0:a 2:b 3:last")
	r.Same(len(got(r.on(r.Target).cluster.Orders(r.Context(), tags.ErasureRead{}))), 0)
}
