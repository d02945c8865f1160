package log

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// txnBatch is a draft of n records of a transaction.
func txnBatch(term segment.Term, id int64, epoch int16, sequence int32, n int) draft {
	records := make([]segment.Record, n)
	for i := range records {
		records[i] = segment.Record{Timestamp: 1000, Value: fmt.Appendf(nil, "%d/%d/%d", id, epoch, int(sequence)+i)}
	}
	return draft{term: term, kind: segment.KindRecords, frame: segment.Build(records, segment.BuildOptions{
		Producer: &segment.Producer{ID: id, Epoch: epoch, Sequence: sequence}, Transactional: true,
	})}
}

// markerDraft is a draft of a marker.
func markerDraft(term segment.Term, m segment.Marker) draft {
	return draft{term: term, kind: segment.KindRecords, frame: segment.EncodeMarker(m, 2000)}
}

func stampAt(offset segment.Offset) segment.TxnStamp {
	return segment.TxnStamp{Term: 3, Offset: offset}
}

// abortDraft is a draft of an abort marker of term 1.
func abortDraft(id int64, epoch int16, stamp segment.Offset) draft {
	return markerDraft(1, segment.Marker{ProducerID: id, Epoch: epoch, Stamp: stampAt(stamp)})
}

// judgeDraft returns what a leader makes of a batch: 0, or a void code.
func judgeDraft(t testing.TB, a *Append, d draft, g TxnGuard) segment.VoidCode {
	t.Helper()
	h, err := segment.DecodeHeader(d.frame)
	must(t, err)
	if outcome := a.CheckSequence(h).Outcome; outcome != Accepted && !h.Attributes.Control() {
		return map[Outcome]segment.VoidCode{
			Duplicate: segment.VoidDuplicate, DuplicateTooOld: segment.VoidDuplicateTooOld,
			OutOfOrder: segment.VoidOutOfOrderSequence, Fenced: segment.VoidFencedEpoch,
		}[outcome]
	}
	return a.CheckTransaction(h, d.frame, g)
}

// propose appends a batch if it passes, and otherwise returns the void code.
func propose(t testing.TB, l *Log, d draft, g TxnGuard) segment.VoidCode {
	t.Helper()
	a := l.Begin()
	defer a.Abort()
	code := judgeDraft(t, a, d, g)
	if code == 0 {
		_, err := stage(a, []draft{d})
		must(t, errors.Join(err, a.Commit()))
	}
	return code
}

func wantWatermarks(t *testing.T, l *Log, high, lastStable segment.Offset) {
	t.Helper()
	if h, s := l.Watermarks(); h != high || s != lastStable {
		t.Errorf("high watermark %d and last stable offset %d, must be %d and %d", h, s, high, lastStable)
	}
}

func producerIDs(l *Log) (ids []int64) {
	for _, p := range l.Producers() {
		ids = append(ids, p.ID)
	}
	return ids
}

// TestCheckTransaction has one row for each rule. The verdict is the same whether the entries
// before are staged, stored, applied or in a checkpoint.
func TestCheckTransaction(t *testing.T) {
	data := func(epoch int16, sequence int32) draft { return txnBatch(1, 7, epoch, sequence, 1) }
	plain := func(epoch int16, sequence int32) draft { return producerBatch(1, 7, epoch, sequence, 1) }
	abort := func(epoch int16, stamp segment.Offset) draft { return abortDraft(7, epoch, stamp) }
	byHand := func(epoch int16) draft { return markerDraft(1, segment.Marker{ProducerID: 7, Epoch: epoch}) }
	yes := func(stamp segment.Offset) TxnGuard {
		return TxnGuard{Verified: true, Stamp: stampAt(stamp), AskedAt: 100}
	}
	fromZero := yes(20)
	fromZero.SequenceFromZero = true
	none, raised, forced := TxnGuard{}, TxnGuard{EpochRaised: true}, TxnGuard{Forced: true}
	opened, ended := []draft{data(2, 0)}, []draft{data(2, 0), abort(2, 10)}
	reopened := []draft{data(2, 0), abort(2, 10), data(2, 1)}
	full := []draft{txnBatch(1, 1, 0, 0, 1), txnBatch(1, 2, 0, 0, 1)}
	otherTerm := func(term segment.Term, offset segment.Offset) draft {
		return markerDraft(1, segment.Marker{ProducerID: 7, Epoch: 2, Stamp: segment.TxnStamp{Term: term, Offset: offset}})
	}
	for name, c := range map[string]struct {
		before []draft
		batch  draft
		guard  TxnGuard
		want   segment.VoidCode
	}{
		"verified":                           {nil, data(2, 0), yes(1), 0},
		"not verified":                       {nil, data(2, 0), none, segment.VoidUnverified},
		"open, not verified":                 {opened, data(2, 1), none, 0},
		"ended, not verified":                {ended, data(2, 1), none, segment.VoidUnverified},
		"verified before the marker":         {ended, data(2, 1), yes(9), segment.VoidNotInTransaction},
		"verified after the marker":          {ended, data(2, 1), yes(11), 0},
		"verified for the one before":        {reopened, data(2, 2), yes(9), segment.VoidNotInTransaction},
		"duplicate after the marker":         {ended, data(2, 0), none, segment.VoidDuplicate},
		"plain batch while open":             {opened, plain(2, 1), none, segment.VoidNotInTransaction},
		"plain batch after the marker":       {ended, plain(2, 1), none, 0},
		"plain batch while others are open":  {full, plain(2, 5), fromZero, 0},
		"higher epoch while open":            {opened, data(3, 0), yes(20), segment.VoidNotInTransaction},
		"lower epoch":                        {opened, data(1, -1), yes(20), segment.VoidFencedEpoch},
		"raised epoch from 0":                {[]draft{data(2, 0), abort(3, 10)}, data(3, 0), fromZero, 0},
		"raised epoch goes on":               {[]draft{data(2, 0), abort(3, 10)}, data(3, 1), yes(20), segment.VoidOutOfOrderSequence},
		"unknown, any sequence":              {nil, data(2, 9), yes(20), 0},
		"unknown, must be from 0":            {nil, data(2, 9), fromZero, segment.VoidOutOfOrderSequence},
		"only a marker, any sequence":        {[]draft{abort(2, 10)}, data(2, 9), yes(20), 0},
		"only an old marker, any sequence":   {[]draft{abort(1, 10)}, data(2, 9), yes(20), 0},
		"only a marker, must be from 0":      {[]draft{abort(2, 10)}, data(2, 9), fromZero, segment.VoidOutOfOrderSequence},
		"only a marker, verified before it":  {[]draft{abort(2, 10)}, data(2, 0), yes(9), segment.VoidNotInTransaction},
		"a batch makes the sequence known":   {[]draft{abort(2, 10), data(2, 9)}, data(2, 11), none, segment.VoidOutOfOrderSequence},
		"offsets":                            {nil, data(2, -1), fromZero, 0},
		"offsets again":                      {[]draft{data(2, -1)}, data(2, -1), none, 0},
		"offsets are no marker":              {[]draft{data(2, -1), data(2, -1)}, plain(2, 0), none, segment.VoidNotInTransaction},
		"too many":                           {full, data(2, 0), yes(1), segment.VoidTooManyTransactions},
		"too many, but open":                 {full, txnBatch(1, 2, 0, 1, 1), none, 0},
		"a marker makes room":                {append(full[:2:2], abortDraft(1, 0, 5)), data(2, 0), yes(1), 0},
		"marker without data":                {nil, abort(2, 10), raised, 0},
		"marker":                             {opened, abort(2, 10), none, 0},
		"marker again":                       {reopened, abort(2, 10), none, segment.VoidMarkerDone},
		"marker of an earlier term":          {reopened, otherTerm(2, 99), none, segment.VoidMarkerDone},
		"marker of a later term":             {reopened, otherTerm(4, 1), none, 0},
		"marker of a lower epoch":            {opened, abort(1, 10), none, segment.VoidMarkerDone},
		"marker that raised the epoch":       {opened, abort(3, 10), raised, 0},
		"marker that raised to this epoch":   {opened, abort(2, 10), raised, segment.VoidMarkerDone},
		"forced":                             {reopened, byHand(2), forced, 0},
		"forced, nothing open":               {ended, byHand(2), forced, segment.VoidMarkerDone},
		"forced, unknown":                    {nil, byHand(2), forced, segment.VoidMarkerDone},
		"forced, lower epoch":                {opened, byHand(1), forced, segment.VoidFencedEpoch},
		"forced, higher epoch":               {opened, byHand(3), forced, segment.VoidFencedEpoch},
		"forced with a stamp":                {opened, abort(2, 99), forced, segment.VoidNotInTransaction},
		"forced commit":                      {opened, markerDraft(1, segment.Marker{ProducerID: 7, Epoch: 2, Commit: true}), forced, segment.VoidNotInTransaction},
		"forced leaves the stamp":            {append(reopened[:3:3], byHand(2)), abort(2, 10), none, segment.VoidMarkerDone},
		"forced, then the coordinator's own": {append(reopened[:3:3], byHand(2)), abort(2, 12), none, 0},
	} {
		t.Run(name, func(t *testing.T) {
			o := smallOptions(crashfs.New(1).Mount())
			o.MaxOpenTransactions = 2
			l := create(t, o)
			check := func(a *Append, when string) {
				if got := judgeDraft(t, a, c.batch, c.guard); got != c.want {
					t.Errorf("%s: %v, must be %v", when, got, c.want)
				}
			}
			a := l.Begin()
			_, err := stage(a, c.before)
			must(t, err)
			check(a, "staged")
			a.Abort()
			mustAppend(t, l, c.before...)
			for _, when := range []string{"replayed", "from a checkpoint"} {
				check(l.Begin(), "before it is "+when)
				must(t, l.Close())
				l = open(t, o)
				check(l.Begin(), when)
				must(t, applyAll(l))
			}
			must(t, l.Close())
		})
	}
}

// TestKnowsNeedsASequence: the replica must keep a producer's batches in order by itself for as
// long as CheckSequence accepts any.
func TestKnowsNeedsASequence(t *testing.T) {
	l := create(t, smallOptions(crashfs.New(1).Mount()))
	defer l.Close()
	if mustAppend(t, l, abortDraft(7, 0, 1)); l.Begin().Knows(7) {
		t.Error("a marker has made the sequence known")
	}
	if mustAppend(t, l, txnBatch(1, 7, 0, 4, 1)); !l.Begin().Knows(7) {
		t.Error("a batch has not made the sequence known")
	}
}

// TestVerificationExpires: only if the log may have forgotten a marker that came after the
// question, however many entries came.
func TestVerificationExpires(t *testing.T) {
	o := smallOptions(crashfs.New(1).Mount())
	o.MaxProducers = 1
	l := create(t, o)
	defer l.Close()
	mustAppend(t, l, abortDraft(7, 0, 1))
	late, yes := txnBatch(1, 7, 0, 0, 1), TxnGuard{Verified: true, Stamp: stampAt(2), AskedAt: l.LastIndex()}
	mustAppend(t, l, abortDraft(8, 0, 1), producerBatch(1, 1, 0, 0, 1), producerBatch(1, 2, 0, 0, 1))
	must(t, applyAll(l))
	if code := judgeDraft(t, l.Begin(), late, yes); code != 0 {
		t.Errorf("after the eviction of a marker from before the question: %v", code)
	}
	// Its own marker is evicted, and a late copy of the one before makes the producer known again.
	mustAppend(t, l, abortDraft(7, 0, 3), abortDraft(8, 0, 2), abortDraft(7, 0, 1))
	must(t, applyAll(l))
	if code := judgeDraft(t, l.Begin(), late, yes); code != segment.VoidUnverified {
		t.Errorf("after the eviction of a marker from after the question: %v", code)
	}
}

// TestLastStableOffset follows two transactions from staged to applied, and past a trim.
func TestLastStableOffset(t *testing.T) {
	now := int64(5000)
	o := smallOptions(crashfs.New(1).Mount())
	o.Clock = func() int64 { return now }
	l := create(t, o)
	defer l.Close()
	wantOpen := func(count int, since int64) {
		t.Helper()
		if n, oldest := l.OpenTransactions(); n != count || count > 0 && oldest.UnixMilli() != since || count == 0 && !oldest.IsZero() {
			t.Errorf("%d open transactions since %v, must be %d since %d", n, oldest, count, since)
		}
	}
	mustAppend(t, l, batchOfRecords(1, 2, 10, 1, 0), txnBatch(1, 7, 0, 0, 2))
	if !l.InTransaction(7, 0) || l.InTransaction(7, 1) || l.InTransaction(8, 0) {
		t.Error("only producer 7 has a transaction at the end of the log, in epoch 0")
	}
	wantOpen(0, 0)
	must(t, applyAll(l))
	now = 6000
	mustAppend(t, l, txnBatch(1, 8, 0, 0, 2), txnBatch(1, 7, 0, 2, 1))
	must(t, applyAll(l))
	mustAppend(t, l, abortDraft(7, 1, 10))
	wantWatermarks(t, l, 7, 2)
	wantOpen(2, 5000)
	if l.InTransaction(7, 0) || l.Aborted(0, 7) != nil {
		t.Error("an unapplied marker counts for guards, and not for readers")
	}
	if epoch, known := l.ProducerEpoch(7); epoch != 1 || !known {
		t.Errorf("epoch %d (%v) after a marker of epoch 1", epoch, known)
	}
	if _, known := l.ProducerEpoch(99); known {
		t.Error("a producer that never wrote has an epoch")
	}
	must(t, applyAll(l))
	wantWatermarks(t, l, 8, 4)
	wantOpen(1, 6000)
	if diff := cmp.Diff([]ProducerInfo{
		{ID: 7, Epoch: 1, LastSequence: -1, LastTimestamp: 2000, TransactionStart: -1, CoordinatorEpoch: 3},
		{ID: 8, LastSequence: 1, LastTimestamp: 1000, TransactionStart: 4, CoordinatorEpoch: -1},
	}, l.Producers()); diff != "" {
		t.Error(diff)
	}
	mustAppend(t, l, trimDraft(1, 6, 0))
	must(t, applyAll(l))
	wantWatermarks(t, l, 8, 6)
	mustAppend(t, l, abortDraft(8, 0, 11))
	must(t, applyAll(l))
	wantWatermarks(t, l, 9, 9)
	want := []segment.AbortedTransaction{{ProducerID: 7, First: 2, Last: 7}, {ProducerID: 8, First: 4, Last: 8}}
	s, aborted, err := l.ReadCommitted(6, 9, 1, true)
	must(t, err)
	if s.Release(); s.Next != 7 || !slices.Equal(aborted, want) {
		t.Errorf("read up to %d with %v, must be up to 7 with %v", s.Next, aborted, want)
	}
}

// TestOpenTransactionIsNeverEvicted, and idempotent producers evict no transactional one.
func TestOpenTransactionIsNeverEvicted(t *testing.T) {
	o := smallOptions(crashfs.New(1).Mount())
	const places = 5000
	o.MaxProducers, o.SegmentBytes, o.RoundBytes, o.CheckpointBytes = places, 0, 0, 0
	l := create(t, o)
	drafts := []draft{txnBatch(1, 0, 0, 0, 1)}
	for id := range int64(places + 1) {
		drafts = append(drafts, abortDraft(1+id, 0, 1))
	}
	for id := range int64(places + 1) {
		drafts = append(drafts, producerBatch(1, 100_000+id, 0, 0, 1))
	}
	mustAppend(t, l, drafts...)
	must(t, applyAll(l))
	must(t, l.Close())
	l = open(t, o)
	defer l.Close()
	wantWatermarks(t, l, segment.Offset(len(drafts)), 0)
	if ids := producerIDs(l); len(ids) != 1+2*places || ids[0] != 0 || ids[1] != 2 || ids[1+places] != 100_001 {
		t.Errorf("%d producers, beginning with %v", len(ids), ids[:2])
	}
}

// TestMarkerIsSynced, with the records before it, whatever the flush interval.
func TestMarkerIsSynced(t *testing.T) {
	disk := crashfs.New(1)
	o := smallOptions(disk.Mount())
	o.FlushInterval, o.Flusher = time.Hour, NewFlusher()
	l := create(t, o)
	mustAppend(t, l, txnBatch(1, 7, 0, 0, 1))
	mustAppend(t, l, abortDraft(7, 0, 1))
	mustAppend(t, l, txnBatch(1, 7, 0, 1, 1))
	disk.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
	_ = l.Close()
	l = open(t, smallOptions(disk.Mount()))
	defer l.Close()
	must(t, applyAll(l))
	wantWatermarks(t, l, 2, 2)
}

// TestRollAtAborts: a seal has the aborts of its segment, applied or not, and no more than the
// limit. A truncation takes them back.
func TestRollAtAborts(t *testing.T) {
	o := smallOptions(crashfs.New(1).Mount())
	o.maxAborts = 3
	l := create(t, o)
	defer l.Close()
	transactions := func(n int) (drafts []draft) {
		for range n {
			drafts = append(drafts, txnBatch(1, 7, 0, -1, 1), abortDraft(7, 0, 1))
		}
		return drafts
	}
	wantSealed := func(want ...[]segment.Offset) {
		t.Helper()
		var got [][]segment.Offset
		for _, p := range l.segments[:len(l.segments)-1] {
			h, err := segment.ReadHeader(o.FS, o.Dir, p.base)
			must(t, err)
			var firsts []segment.Offset
			for _, a := range h.Seal.Aborted {
				firsts = append(firsts, a.First)
			}
			got = append(got, firsts)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
	}
	mustAppend(t, l, transactions(1)...)
	must(t, applyAll(l))
	mustAppend(t, l, transactions(1)...)
	mustAppend(t, l, transactions(5)...)
	wantSealed([]segment.Offset{0, 2, 4}, []segment.Offset{6, 8, 10})
	must(t, l.TruncateSuffix(4)) // the second abort
	mustAppend(t, l, markerDraft(1, segment.Marker{ProducerID: 7, Commit: true}))
	mustAppend(t, l, transactions(3)...)
	wantSealed([]segment.Offset{0, 4, 6})
}

// TestNoNewFormatWithoutTransactions: a log keeps the lowest format that holds its content.
func TestNoNewFormatWithoutTransactions(t *testing.T) {
	o := smallOptions(crashfs.New(1).Mount())
	l := create(t, o)
	defer l.Close()
	formats := func(d draft) (found []segment.Format) {
		mustAppend(t, l, d, batchOfRecords(1, 1, 5000, 1, 0), batchOfRecords(1, 1, 5000, 2, 0))
		must(t, applyAll(l))
		must(t, l.WriteCheckpoint())
		for _, name := range []string{segment.HeaderName(l.end.seg.base), checkpointName} {
			data, err := vfs.ReadFile(o.FS, filepath.Join(o.Dir, name), segment.MaxMetadataSize)
			must(t, err)
			format, _, err := segment.UnwrapAny(data, segment.FormatHeader1, segment.FormatHeader3, segment.FormatCheckpoint1, segment.FormatCheckpoint3)
			must(t, err)
			found = append(found, format)
		}
		return found
	}
	if got := formats(producerBatch(1, 5, 0, 0, 1)); !slices.Equal(got, []segment.Format{segment.FormatHeader1, segment.FormatCheckpoint1}) {
		t.Errorf("formats %v with an idempotent producer", got)
	}
	if got := formats(txnBatch(1, 7, 0, 0, 1)); !slices.Equal(got, []segment.Format{segment.FormatHeader3, segment.FormatCheckpoint3}) {
		t.Errorf("formats %v with a transactional producer", got)
	}
}

// TestExpireProducers: by the replica's monotonic clock, never early, and never with an open
// transaction or an unapplied batch. All batches have timestamps of 1970.
func TestExpireProducers(t *testing.T) {
	var elapsed time.Duration
	wall := int64(1_700_000_000_000)
	o := smallOptions(crashfs.New(1).Mount())
	o.Clock, o.Elapsed = func() int64 { wall += 1e10; return wall }, func() int64 { return elapsed.Milliseconds() }
	l := create(t, o)
	expire := func(at time.Duration, want ...int64) {
		t.Helper()
		elapsed = at
		if l.ExpireProducers(time.Hour); !slices.Equal(producerIDs(l), want) {
			t.Errorf("after %v: producers %v, must be %v", at, producerIDs(l), want)
		}
	}
	mustAppend(t, l, producerBatch(1, 1, 0, 0, 1), producerBatch(1, 2, 0, 0, 1), producerBatch(1, 3, 0, 0, 1), abortDraft(4, 0, 1), txnBatch(1, 5, 0, 0, 1))
	must(t, applyAll(l))
	expire(time.Minute, 1, 2, 3, 4, 5)
	mustAppend(t, l, producerBatch(1, 2, 0, 1, 1))
	must(t, applyAll(l))
	expire(time.Hour, 1, 2, 3, 4, 5)
	mustAppend(t, l, producerBatch(1, 1, 0, 1, 1))
	expire(time.Hour+time.Millisecond, 1, 2, 5)
	must(t, applyAll(l))
	if code := judgeDraft(t, l.Begin(), producerBatch(1, 1, 0, 0, 1), TxnGuard{}); code != segment.VoidDuplicate {
		t.Errorf("a duplicate of a producer that came back just in time: %v", code)
	}
	if code := judgeDraft(t, l.Begin(), producerBatch(1, 3, 0, 1, 1), TxnGuard{}); code != 0 {
		t.Errorf("the next batch of an expired producer: %v", code)
	}
	must(t, l.Close())
	l = open(t, o)
	defer l.Close()
	restarted := elapsed
	expire(restarted+time.Hour, 1, 2, 5) // a restart starts the time anew
	expire(restarted+time.Hour+time.Millisecond, 5)
}

// TestReplicasThatForgotDifferently: a follower that still knows a producer finds the transactions
// of a leader that had forgotten it, and rejects no good batch once it leads.
func TestReplicasThatForgotDifferently(t *testing.T) {
	l := create(t, smallOptions(crashfs.New(1).Mount()))
	defer l.Close()
	mustAppend(t, l, txnBatch(1, 7, 5, 0, 3), abortDraft(7, 5, 20))
	mustAppend(t, l, abortDraft(7, 2, 10)) // a late copy, which the leader let pass
	if code := propose(t, l, txnBatch(1, 7, 5, 3, 1), TxnGuard{Verified: true, Stamp: stampAt(21), AskedAt: 3}); code != 0 {
		t.Errorf("the producer's next batch: %v", code)
	}
	if code := propose(t, l, abortDraft(7, 5, 20), TxnGuard{}); code != segment.VoidMarkerDone {
		t.Errorf("a copy of the newest marker: %v", code)
	}
	mustAppend(t, l, producerBatch(1, 8, 5, 0, 1), txnBatch(1, 8, 2, 0, 1)) // likewise
	if code := propose(t, l, abortDraft(8, 3, 30), TxnGuard{EpochRaised: true}); code != 0 {
		t.Errorf("the marker of a transaction in an older epoch: %v", code)
	}
	must(t, applyAll(l))
	want := []segment.AbortedTransaction{{ProducerID: 7, First: 0, Last: 3}, {ProducerID: 8, First: 7, Last: 8}}
	if diff := cmp.Diff(want, l.Aborted(0, math.MaxInt64)); diff != "" {
		t.Error(diff)
	}
}

func TestGoldenTransactionalCheckpoint(t *testing.T) {
	transactional := func() *checkpoint {
		c := goldenCheckpoint()
		c.producers = append(c.producers, segment.ProducerState{ID: 10, Transactional: true, Open: true, First: 60_000, Stamp: stampAt(8)})
		c.aborted = []segment.AbortedTransaction{{ProducerID: 11, First: 69_000, Last: 70_000}, {ProducerID: 12, First: 5, Last: 74_999}}
		return c
	}
	data := golden(t, "checkpoint-transactional", transactional().encode())
	got, err := decodeCheckpoint(data)
	must(t, err)
	if diff := cmp.Diff(transactional(), got, cmp.AllowUnexported(checkpoint{})); diff != "" {
		t.Error(diff)
	}
	damaged(t, data, func(b []byte) error { _, err := decodeCheckpoint(b); return err })
	for name, change := range map[string]func(*checkpoint){
		"open above the high watermark":  func(c *checkpoint) { c.producers[1].First = 75_000 },
		"abort of an earlier segment":    func(c *checkpoint) { c.aborted[0].Last = 69_999 },
		"abort above the high watermark": func(c *checkpoint) { c.aborted[1].Last = 75_000 },
		"aborts out of order":            func(c *checkpoint) { slices.Reverse(c.aborted) },
		"horizon":                        func(c *checkpoint) { c.horizon = c.Index },
	} {
		c := transactional()
		change(c)
		if _, err := decodeCheckpoint(c.encode()); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}
