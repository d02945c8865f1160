package log

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
)

// grow adds something to the history at random.
func (p *partition) grow(random *rand.Rand) {
	switch n, producer := random.IntN(40), random.Int64N(5); {
	case n < 22:
		batch := ""
		for range 1 + random.IntN(3) {
			if batch += fmt.Sprint(" k", random.IntN(12)); random.IntN(5) > 0 {
				batch += fmt.Sprint("=", len(p.offsets), strings.Repeat("x", random.IntN(150)))
			}
		}
		p.write(producer, batch)
	case n < 36:
		p.end(1+producer%4, random.IntN(2) == 0)
	case n < 39:
		p.moveHorizon(n == 36)
	default:
		p.now = p.now.Add(time.Duration(random.IntN(120)) * time.Minute)
	}
}

// seed replaces a replica's log by a copy of another's.
func (p *partition) seed(m, source *member) {
	if at, _, found := source.SeedEnd(); found && m != source {
		must(p.t, m.Close())
		must(p.t, copySeed(p.options(m), openSeed(p.t, source.Log, at), 3000))
		m.Log = open(p.t, p.options(m))
	}
}

// crashIn cuts a replica's power somewhere in an operation, or after it.
func (p *partition) crashIn(m *member, random *rand.Rand, operation func() error) {
	crash := func() { m.disk.Crash(crashfs.CrashOptions{}) }
	fault := m.disk.Inject(crashfs.Fault{Op: crashfs.OpChange, Nth: 1 + random.IntN(60), Do: crash})
	err := operation()
	if fault.Remove(); fault.Fired() == 0 {
		must(p.t, err)
	}
	crash()
	m.Log = open(p.t, p.options(m))
}

// depose gives a replica entries of a leader that loses them. They may roll a segment.
func (p *partition) depose(m *member, random *rand.Rand) {
	p.replicate(m)
	from := m.LastIndex() + 1
	for range 1 + random.IntN(8) {
		id := 1 + random.Int64N(4)
		frame := segment.EncodeMarker(segment.Marker{ProducerID: id, Commit: random.IntN(4) == 0}, 1)
		if random.IntN(2) == 0 {
			frame = segment.Build([]segment.Record{{Key: []byte("k1"), Value: make([]byte, 600)}},
				segment.BuildOptions{Transactional: true, Producer: &segment.Producer{ID: id, Sequence: -1}})
		}
		mustAppend(p.t, m.Log, draft{term: p.term, frame: frame})
	}
	must(p.t, m.TruncateSuffix(from))
	p.term++
	p.commit(internalFrame(p.term, segment.KindNoop, ""))
	p.replicate(m)
}

// heal corrupts one file of a replica. It reports whether the replica could heal it, and otherwise
// replaces the replica, as a broker would.
func (p *partition) heal(m *member, random *rand.Rand) bool {
	p.catchUp(m)
	s := m.segments[random.IntN(len(m.segments))]
	name, bit := segment.HeaderName(s.base), int64(200)
	if size := m.lengthLocked(s); size > 0 && random.IntN(2) == 0 {
		name, bit = segment.LogName(s.base), random.Int64N(8*size)
	}
	help := HealOptions{Quarantine: testQuarantine, Found: func(Damage) {}}
	for _, peer := range p.replicas {
		if peer != m {
			p.replicate(peer)
			help.Sources = append(help.Sources, peer.ReadForRepair)
		}
	}
	must(p.t, m.disk.FlipBit(filepath.Join(testDir, name), bit))
	m.suspect(name)
	err := m.Heal(p.t.Context(), help)
	if errors.Is(err, ErrNoCopy) {
		must(p.t, m.Close())
		m.disk = crashfs.New(random.Int64())
		m.Log = create(p.t, p.options(m))
		p.seed(m, p.replicas[(slices.Index(p.replicas, m)+1)%len(p.replicas)])
		return false
	}
	must(p.t, errors.Join(err, sound(p.t, m.Log)))
	return true
}

// repair removes a header or the checkpoint of a stopped replica, and repairs it without loss. It
// reports whether that was possible.
func (p *partition) repair(m *member, random *rand.Rand) bool {
	name := segment.HeaderName(m.segments[random.IntN(len(m.segments))].base)
	if random.IntN(3) == 0 {
		name = checkpointName
	}
	must(p.t, m.Close())
	intact := m.disk.Clone(1)
	must(p.t, m.disk.Remove(filepath.Join(testDir, name)))
	r, err := PlanRepair(p.t.Context(), p.options(m), [][]byte{soleVoter, nil}[random.IntN(2)])
	if err != nil {
		m.disk = intact
	} else if must(p.t, r.Do(keepNothing)); len(r.Lost) > 0 {
		p.t.Fatalf("without %s it loses %v", name, r.Lost)
	}
	p.partial = p.partial || err == nil && slices.ContainsFunc(r.segments, func(s *repairedSegment) bool { return s.partial })
	m.Log = open(p.t, p.options(m))
	must(p.t, m.SettleEnd())
	return m.disk != intact
}

// TestReplicasAgreeOnTransactions: three replicas roll, truncate, compact, trim, seed, heal and
// repair, each on its own and with power cuts. Consumers of each get what was committed.
func TestReplicasAgreeOnTransactions(t *testing.T) {
	count, done := cases(t, "transactions, random history"), map[string]int{}
	for seed := range depth(3, 300) {
		random := rand.New(rand.NewPCG(uint64(seed), 0))
		p := newPartition(t, seed, 2<<10, 2<<10, 3<<10)
		for step := range 70 {
			for range random.IntN(10) {
				p.grow(random)
			}
			m := p.replicas[random.IntN(3)]
			what := p.disturb(m, random)
			done[what]++
			if m.HighWatermark() < m.StartOffset() { // its checkpoint is from before a trim
				p.catchUp(m)
			}
			for range 2 { // as it is, and when it has caught up
				from := m.StartOffset() + segment.Offset(random.IntN(2)*random.IntN(int(m.HighWatermark()-m.StartOffset())+1))
				if err := p.agrees(m, from, 1<<(8+random.IntN(8))); err != nil {
					t.Fatalf("seed %d, step %d, after %s: %v", seed, step, what, err)
				}
				p.catchUp(m)
			}
		}
		p.settle()
		*count++
	}
	if done["heal true"] == 0 || done["repair true"] == 0 {
		t.Errorf("done: %v", done)
	}
}

// disturb does something to a replica at random, and says what.
func (p *partition) disturb(m *member, random *rand.Rand) string {
	with := Cleaning{Now: p.now, MapBytes: keySlotSize * (4 + random.Int64N(30))}
	switch n := random.IntN(16); {
	case n < 4:
		p.catchUp(m)
		with.Pace = func(int) error { p.grow(random); p.catchUp(m); return p.agrees(m, m.StartOffset(), 1<<20) }
		must(p.t, m.Compact(p.policy, with))
		return "compaction"
	case n < 6:
		p.crashIn(m, random, func() error { return m.Compact(p.policy, with) })
		return "a crash in compaction"
	case n < 8:
		p.replicate(m)
		p.crashIn(m, random, func() error { return applyAll(m.Log) })
		return "a crash in Apply"
	case n < 10:
		p.depose(m, random)
		return "truncation"
	case n == 10:
		p.seed(m, p.replicas[random.IntN(len(p.replicas))])
		return "seeding"
	case n == 11:
		p.commit(trimDraft(p.term, segment.Offset(random.IntN(len(p.offsets)/2+1)), segment.Index(len(p.entries))))
		p.catchUp(m)
		p.crashIn(m, random, m.Reclaim)
		return "a trim"
	case n < 14:
		return fmt.Sprint("heal ", p.heal(m, random))
	}
	return fmt.Sprint("repair ", p.repair(m, random))
}

// settle ends all transactions and lets every retention expire. Each key that is not deleted then
// has one record, and few markers are left beside those of such records.
func (p *partition) settle() {
	for id := range int64(4) {
		p.end(id+1, false)
	}
	p.policy.MergeBytes = 1 << 20
	for range 5 {
		p.write(0, "last=1")
		p.moveHorizon(true)
		p.now = p.now.Add(3 * time.Hour)
		for _, m := range p.replicas {
			p.catchUp(m)
			must(p.t, p.compact(m))
		}
	}
	for _, m := range p.replicas {
		must(p.t, errors.Join(p.agrees(m, m.StartOffset(), 1<<20), sound(p.t, m.Log)))
		records, markers, err := fetchCommitted(m.Log, m.StartOffset(), 1<<20)
		if err != nil || len(records) != len(stateOf(records)) || len(markers) > len(records)+8 {
			p.t.Fatalf("%d records of %d keys, and markers %v: %v", len(records), len(stateOf(records)), markers, err)
		}
	}
}
