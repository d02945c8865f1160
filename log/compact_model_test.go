package log

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
)

// table is a log that is compacted, with every record that it ever got.
type table struct {
	*Log
	t       *testing.T
	disk    *crashfs.FS
	policy  Compaction
	with    Cleaning
	term    segment.Term
	history []segment.Record // by offset
}

func newTable(t *testing.T, disk *crashfs.FS) *table {
	b := &table{t: t, disk: disk, term: 1, policy: Compaction{DeleteRetention: time.Hour, MergeBytes: 16 << 10},
		with: Cleaning{Now: time.UnixMilli(1_700_000_000_000), MapBytes: 1 << 20}}
	b.Log = create(t, b.opening())
	return b
}

func (b *table) opening() Options {
	o := smallOptions(b.disk.Mount())
	o.Clock = func() int64 { return b.with.Now.UnixMilli() }
	return o
}

// write commits a batch: "k=v" sets a key, "k" deletes it, "=v" has none.
func (b *table) write(o segment.BuildOptions, batch string) {
	first := len(b.history)
	for _, pair := range strings.Fields(batch) {
		n := len(b.history)
		r := segment.Record{Offset: segment.Offset(n), Timestamp: int64(n*10 + n*n%37), Headers: []segment.RecordHeader{{Key: "h"}}}
		key, value, sets := strings.Cut(pair, "=")
		if key != "" {
			r.Key = []byte(key)
		}
		if sets {
			r.Value = []byte(value)
		}
		b.history = append(b.history, r)
	}
	b.commit(draft{term: b.term, frame: segment.Build(b.history[first:], o)})
}

func (b *table) commit(d draft) {
	mustAppend(b.t, b.Log, d)
	must(b.t, applyAll(b.Log))
}

func (b *table) moveHorizon(h segment.Horizon) {
	b.commit(draft{term: b.term, kind: segment.KindHorizon, frame: segment.EncodeHorizon(0, h)})
}

// seal writes batches, closes their segment and has the horizon pass it.
func (b *table) seal(batches ...string) {
	for _, batch := range batches {
		b.write(segment.BuildOptions{}, batch)
	}
	b.moveHorizon(segment.Horizon{Through: b.LastIndex(), Roll: true})
}

func (b *table) compact() error       { return b.Compact(b.policy, b.with) }
func (b *table) wait(d time.Duration) { b.with.Now = b.with.Now.Add(d) }

// consume reads from an offset to the end, as a consumer does.
func consume(l *Log, at segment.Offset, maxBytes int64) (records []segment.Record, err error) {
	for at < l.HighWatermark() {
		s, err := l.Read(at, 1<<62, maxBytes, true)
		if err != nil {
			return nil, err
		}
		frames, err := sliceBytes(s)
		if err != nil || s.Next <= at {
			return nil, fmt.Errorf("a read at %d leads to %d: %v", at, s.Next, err)
		}
		for first := true; len(frames) > 0; first = false {
			h, _ := segment.DecodeHeader(frames)
			batch, err := segment.Records(frames[:h.FrameSize()], 1<<20)
			if err != nil || first && len(batch) == 0 && h.NextOffset() == l.HighWatermark() {
				return nil, fmt.Errorf("the batch at %d has %d records: %v", h.BaseOffset, len(batch), err)
			}
			for _, r := range batch {
				if r.Offset >= at {
					records = append(records, r)
				}
			}
			frames = frames[h.FrameSize():]
		}
		at = s.Next
	}
	return records, nil
}

// stateOf is the value of each key that is not deleted.
func stateOf(records []segment.Record) map[string]string {
	state := map[string]string{}
	for _, r := range records {
		if state[string(r.Key)] = string(r.Value); r.Value == nil || r.Key == nil {
			delete(state, string(r.Key))
		}
	}
	return state
}

// agrees is an error unless a log has some of the history, and the same state.
func (b *table) agrees(l *Log) ([]segment.Record, error) {
	if err := applyAll(l); err != nil {
		return nil, err
	}
	got, err := consume(l, l.StartOffset(), 700)
	if err != nil {
		return nil, err
	}
	for n, r := range got {
		if !reflect.DeepEqual(r, b.history[r.Offset]) || n > 0 && r.Offset <= got[n-1].Offset {
			return nil, fmt.Errorf("%+v was written as %+v", r, b.history[r.Offset])
		}
	}
	if state, want := stateOf(got), stateOf(b.history[l.StartOffset():]); !reflect.DeepEqual(state, want) {
		return nil, fmt.Errorf("the state is %.9v, must be %.9v", state, want)
	}
	return got, nil
}

// sound is an error unless every byte of a folder is good, and nothing is left over.
func sound(t *testing.T, l *Log) error {
	audit, err := Audit(t.Context(), l.options)
	logs, built := names(t, l.options.FS, ".log"), names(t, l.options.FS, segment.SwapSuffix)
	if err != nil || len(audit.Findings) > 0 || len(logs) != len(l.segments) || len(built) > 0 {
		return fmt.Errorf("%v, %+v, files %v %v for %d segments", err, audit.Findings, logs, built, len(l.segments))
	}
	return nil
}

// step does something at random.
func (b *table) step(random *rand.Rand) {
	switch n := random.IntN(20); {
	case n < 13:
		batch := ""
		for range 1 + random.IntN(6) {
			if batch += fmt.Sprint(" k", random.IntN(40)); random.IntN(4) > 0 {
				batch += fmt.Sprint("=", len(b.history), strings.Repeat("x", random.IntN(600)))
			}
		}
		o := segment.BuildOptions{Producer: &segment.Producer{ID: random.Int64N(9)}}
		if random.IntN(8) == 0 {
			o.Codec = segment.Codec(random.IntN(5))
		}
		b.write(o, batch)
	case n < 16:
		b.moveHorizon(segment.Horizon{Through: b.LastIndex() - min(b.LastIndex(), segment.Index(random.IntN(4))), Roll: n == 13})
	case n == 16: // a leader is deposed, whose last word must delete nothing
		mustAppend(b.t, b.Log, draft{term: b.term, frame: segment.Build([]segment.Record{{Key: []byte("k1"), Value: make([]byte, 7000)}}, segment.BuildOptions{})})
		must(b.t, b.TruncateSuffix(b.LastIndex()))
		b.term++
		b.commit(internalFrame(b.term, segment.KindNoop, ""))
	case n == 17 && random.IntN(4) == 0:
		b.commit(trimDraft(b.term, segment.Offset(random.IntN(len(b.history)+1)), b.LastIndex()))
		must(b.t, b.Reclaim())
	default:
		b.wait(time.Duration(random.IntN(150)-40) * time.Minute)
	}
}

// checkLookups compares the searches by offset and by time with what a consumer has read.
func (b *table) checkLookups(random *rand.Rand, all []segment.Record) {
	ts, from := random.Int64N(int64(len(b.history))*10+1), b.StartOffset()+segment.Offset(random.Int64N(int64(b.NextOffset()-b.StartOffset())+1))
	first, newest, behind := segment.Offset(-1), int64(0), 0
	for _, r := range all {
		if first < 0 && r.Timestamp >= ts {
			first = r.Offset
		}
		if newest = max(newest, r.Timestamp); r.Offset >= from {
			behind++
		}
	}
	if at, _, found, err := b.OffsetForTime(ts, 1<<62); err != nil || found != (first >= 0) || found && at != first {
		b.t.Fatalf("time %d is at %d, %v, %v; must be at %d", ts, at, found, err, first)
	}
	if _, got, _, err := b.MaxTimestamp(1 << 62); err != nil || got != newest {
		b.t.Fatalf("the newest is of %d, %v; must be of %d", got, err, newest)
	}
	if got, err := consume(b.Log, from, 1<<20); err != nil || len(got) != behind {
		b.t.Fatalf("%d records from %d on, %v; must be %d", len(got), from, err, behind)
	}
}

// TestCompactionModel: appends, cuts, trims, reads and a wandering clock, also in the pauses
// of a compaction, and power cuts in it. In the end each key that lives has one record.
func TestCompactionModel(t *testing.T) {
	count := cases(t, "compaction, random history")
	for seed := range depth(6, 300) {
		random := rand.New(rand.NewPCG(uint64(seed), 0))
		b := newTable(t, crashfs.New(seed))
		check := func() []segment.Record {
			got, err := b.agrees(b.Log)
			if err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			b.checkLookups(random, got)
			return got
		}
		for range 12 {
			for range 20 {
				b.step(random)
			}
			b.policy.DirtyRatio, b.with.MapBytes = random.Float64()/2, keySlotSize*(10+random.Int64N(60))
			if random.IntN(3) > 0 {
				b.with.Pace = func(int) error { b.step(random); check(); return nil }
				must(t, b.compact())
				b.with.Pace = nil
			} else {
				crash := func() { b.disk.Crash(crashfs.CrashOptions{}) }
				fault := b.disk.Inject(crashfs.Fault{Op: crashfs.OpChange, Nth: 1 + random.IntN(90), Do: crash})
				_ = b.compact()
				fault.Remove()
				crash()
				b.Log = open(t, b.opening())
			}
			check()
		}
		b.policy.DirtyRatio = 0
		b.seal("last=1")
		must(t, b.compact())
		b.wait(100 * time.Hour)
		must(t, errors.Join(b.compact(), sound(t, b.Log)))
		if got := check(); len(got) != len(stateOf(got)) || len(b.segments) > 3 {
			t.Fatalf("seed %d: %d records of %d keys in %d segments", seed, len(got), len(stateOf(got)), len(b.segments))
		}
		*count++
	}
}

// compacting is a table whose next compaction merges two segments, and the one after it drops
// a tombstone; and the operation that does both.
func compacting(t *testing.T, disk *crashfs.FS) (*table, *operation) {
	b := newTable(t, disk)
	b.seal("a=1 b=1", "c="+strings.Repeat("x", 600))
	b.seal("a", "b=2")
	both := func() error {
		if err := b.compact(); err != nil {
			return err
		}
		b.wait(2 * time.Hour)
		return b.compact()
	}
	return b, &operation{run: both, judge: func(l *Log, done bool) error {
		if got, err := b.agrees(l); err != nil || done && len(got) != 2 {
			return fmt.Errorf("%d records: %v", len(got), err)
		}
		if err := l.Compact(b.policy, b.with); err != nil {
			return err
		}
		_, err := b.agrees(l)
		return errors.Join(err, sound(t, l))
	}}
}

func TestCrashInCompaction(t *testing.T) {
	enumerate(t, "compaction swap", scenes{
		"merge, then purge": func(t *testing.T, disk *crashfs.FS) *operation {
			_, op := compacting(t, disk)
			return op
		},
		"each by itself, twice": func(t *testing.T, disk *crashfs.FS) *operation {
			b, op := compacting(t, disk)
			b.policy.MergeBytes = 0
			return op
		},
		"finished by the next start": func(t *testing.T, disk *crashfs.FS) *operation {
			b, op := compacting(t, disk)
			disk.Inject(crashfs.Fault{Op: crashfs.OpRename, PathContains: manifestName, Do: func() {
				disk.Inject(crashfs.Fault{Op: crashfs.OpSyncDir})
			}})
			if err := b.compact(); !errors.As(err, new(*FatalError)) {
				t.Fatal(err)
			}
			judge := op.judge
			op.judge = func(l *Log, _ bool) error { return judge(l, false) }
			return op.opens(op.options(wreck{disk: disk, killed: true}), nil)
		},
	})
}

// TestCompactionWithoutSpace: the disk is full from each write on.
func TestCompactionWithoutSpace(t *testing.T) {
	count := cases(t, "compaction, no space")
	for _, kind := range []crashfs.Op{crashfs.OpCreate, crashfs.OpWrite} {
		for nth := 1; ; nth++ {
			b, op := compacting(t, crashfs.New(1))
			fault := b.disk.Inject(crashfs.Fault{Op: kind, Nth: nth, Repeat: true, Err: ErrNoSpace})
			err := op.run()
			if fault.Remove(); fault.Fired() == 0 {
				break
			}
			if left := names(t, b.disk, segment.SwapSuffix); !errors.Is(err, ErrNoSpace) || len(left) > 0 {
				t.Fatalf("%v %d: %v, left are %v", kind, nth, err, left)
			}
			must(t, errors.Join(op.run(), op.judge(b.Log, true)))
			*count++
		}
	}
}

// TestCompactionFindsDamage flips a bit in each byte of a compacted segment and of the dirty
// one behind it: nothing is written on their word, and no consumer reads anything wrong.
func TestCompactionFindsDamage(t *testing.T) {
	count := cases(t, "compaction, flipped bit")
	b := newTable(t, crashfs.New(1))
	b.seal("a=1", "b=1", "c=1", "a=2", "c=2")
	must(t, b.compact())
	b.seal("a=3", "d=1")
	must(t, b.Close())
	for _, p := range b.segments[:2] {
		name := segment.LogName(p.base)
		for bit := int64(0); bit < p.header.Seal.Length*8; bit += depth(7, 1) {
			disk := b.disk.Clone(0)
			l := open(t, smallOptions(disk))
			must(t, disk.FlipBit(testDir+"/"+name, bit))
			renames, corrupt := disk.Count(crashfs.OpRename), new(CorruptionError)
			if err := l.Compact(b.policy, b.with); !errors.As(err, &corrupt) || corrupt.File != name || disk.Count(crashfs.OpRename) != renames {
				t.Fatalf("bit %d of %s: %v", bit, name, err)
			}
			if _, err := b.agrees(l); p.compacted && !errors.As(err, &corrupt) {
				t.Fatalf("bit %d of %s is read: %v", bit, name, err)
			}
			*count++
		}
	}
}
