package log

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// toRepair is a closed log of several segments and terms, with a producer, and its entries.
func toRepair(t *testing.T) (*crashfs.FS, []stored) {
	disk := crashfs.New(1)
	l := create(t, smallOptions(disk))
	list := mustAppend(t, l, internalFrame(1, segment.KindConfiguration, "voters"))
	for i := range 22 {
		term := segment.Term(1 + i/5)
		list = append(list, mustAppend(t, l, batchOfRecords(term, 3, 300, uint64(i), 1000), producerBatch(term, 7, 0, int32(2*i), 2))...)
	}
	list = append(list, mustAppend(t, l, draft{term: 5, kind: segment.KindTrim, frame: segment.EncodeTrim(0, segment.Trim{Start: 3})})...)
	_, err := l.Apply(l.LastIndex())
	must(t, errors.Join(err, l.Close()))
	return disk, list
}

func stoppedCleanly(fsys vfs.FS) Options {
	o := smallOptions(fsys)
	o.CleanStop = true
	return o
}

var soleVoter = []byte("voters")

func keepNothing(string) error { return nil }

// requireRepaired requires a sound log in which each entry is what it was, or was named as lost.
func requireRepaired(t *testing.T, disk vfs.FS, list []stored, lost []Loss) {
	t.Helper()
	found, err := Audit(t.Context(), stoppedCleanly(disk))
	if err != nil || slices.ContainsFunc(found.Findings, func(f segment.Finding) bool { return f.Kind != segment.FindingUnfinished }) {
		t.Fatalf("afterwards: %+v, %v", found.Findings, err)
	}
	l := open(t, smallOptions(disk))
	defer l.Close()
	_, err = l.Apply(l.LastIndex())
	must(t, err)
	now, err := contents(l)
	must(t, errors.Join(err, checkInvariants(l, now)))
	if len(now) != len(list) || l.NextOffset() != list[len(list)-1].next || l.StartOffset() != 3 ||
		string(l.AppliedState().Configuration) != "voters" || len(l.Producers()) != 1 {
		t.Fatalf("%d entries, offsets %d to %d, %+v", len(now), l.StartOffset(), l.NextOffset(), l.AppliedState())
	}
	for _, loss := range lost {
		s, err := l.Read(max(loss.First, 3), l.NextOffset(), 1, true)
		if s.Release(); err != nil || s.Length <= segment.HeaderSize && s.Next < l.NextOffset() {
			t.Fatalf("a read at %d has no record: %v", loss.First, err)
		}
	}
	for i, was := range list {
		named := slices.ContainsFunc(lost, func(l Loss) bool { return l.First <= was.base && was.next <= l.Next })
		if same := bytes.Equal(now[i].frame, was.frame); !same && !named || same && named && was.kind == segment.KindRecords || now[i].term != was.term {
			t.Fatalf("entry %d at offset %d: the same: %v, and lost are %v", i+1, was.base, same, lost)
		}
	}
}

// TestRepair damages each file in each way. Only damage to frames loses any.
func TestRepair(t *testing.T) {
	sound, list := toRepair(t)
	ran, step := 0, 2999
	if os.Getenv("MILLRACE_TORTURE") != "" {
		step = 11
	}
	for _, name := range names(t, sound, "") {
		path := filepath.Join(testDir, name)
		data, err := vfs.ReadFile(sound, path, 1<<20)
		must(t, err)
		used := len(bytes.TrimRight(data, "\x00"))
		damages := map[string][]byte{"missing": nil, "zeroed": make([]byte, len(data)), "truncated": data[:used/2|1]}
		for at := 7; at < used; at += step {
			damages[fmt.Sprint("flipped at ", at)] = slices.Concat(data[:at], []byte{data[at] ^ 1<<(at%8)}, data[at+1:])
		}
		for _, how := range slices.Sorted(maps.Keys(damages)) {
			ran++
			t.Run(name+" "+how, func(t *testing.T) {
				disk := sound.Clone(1)
				if must(t, disk.Remove(path)); how != "missing" {
					must(t, vfs.WriteFile(disk, path, damages[how]))
				}
				r, err := PlanRepair(t.Context(), stoppedCleanly(disk), [][]byte{soleVoter, nil}[ran%2])
				must(t, err)
				if !r.renews(name) || (len(r.Lost) > 0) != (filepath.Ext(name) == ".log") ||
					strings.HasPrefix(how, "flipped") && len(r.Lost) > 0 && r.Lost[0].Next-r.Lost[0].First > 22 {
					t.Fatalf("renews %v, loses %v", r.Files, r.Lost)
				}
				must(t, r.Do(keepNothing))
				requireRepaired(t, disk, list, r.Lost)
				if now, _ := vfs.ReadFile(disk, path, 1<<20); name == manifestName && !bytes.Equal(now, data) {
					t.Error("the manifest is another one")
				}
				if was, err := segment.DecodeFileHeader(data); err == nil {
					now, err := segment.ReadHeader(disk, testDir, was.BaseOffset)
					must(t, err)
					if !bytes.Equal(checkpointBefore(now, 1).encode(), checkpointBefore(was, 1).encode()) {
						t.Errorf("the header says %+v, and said %+v", now, was)
					}
				}
			})
		}
	}
	t.Attr("cases", fmt.Sprint(ran, " offline repair"))
}

// TestCrashInRepair: a power cut leaves the log as it was, or repaired and on probation.
func TestCrashInRepair(t *testing.T) {
	damaged, list := toRepair(t)
	must(t, damaged.FlipBit(filepath.Join(testDir, names(t, damaged, ".log")[1]), 8*500))
	must(t, damaged.FlipBit(filepath.Join(testDir, manifestName), 200))
	ran := 0
	seeds := int64(2)
	if os.Getenv("MILLRACE_TORTURE") != "" {
		seeds = 12
	}
	for seed := range seeds {
		for nth, done := 1, false; !done; nth++ {
			ran++
			disk := damaged.Clone(1000*seed + int64(nth))
			first, err := PlanRepair(t.Context(), stoppedCleanly(disk.Mount()), soleVoter)
			must(t, err)
			fault := disk.Inject(crashfs.Fault{Op: crashfs.OpChange, Nth: nth, Do: func() { disk.Crash(crashfs.CrashOptions{}) }})
			done = first.Do(keepNothing) == nil
			fault.Remove()
			disk.Crash(crashfs.CrashOptions{})
			if _, err := readManifest(disk, testDir); err != nil && !done {
				again, err := PlanRepair(t.Context(), stoppedCleanly(disk), soleVoter)
				must(t, err)
				must(t, again.Do(keepNothing))
			}
			requireRepaired(t, disk, list, first.Lost)
			if len(names(t, disk, lostName)) == 0 {
				t.Fatalf("seed %d, change %d: it would vote as if its end were certain", seed, nth)
			}
		}
	}
	t.Attr("cases", fmt.Sprint(ran, " crash: offline repair"))
}

// TestAuditReadsWhatIsMovedIn: a switch that is under way hides no damage.
func TestAuditReadsWhatIsMovedIn(t *testing.T) {
	disk, _ := toRepair(t)
	m, err := readManifest(disk, testDir)
	must(t, err)
	m.switching = true
	staged := filepath.Join(testDir, stagingName, segment.LogName(0))
	must(t, errors.Join(writeManifest(disk, testDir, m), disk.MkdirAll(filepath.Dir(staged)),
		disk.Rename(filepath.Join(testDir, segment.LogName(0)), staged), disk.FlipBit(staged, 8*500)))
	found, err := Audit(t.Context(), stoppedCleanly(disk))
	if err != nil || len(found.Findings) != 2 || found.Findings[1].Kind != segment.FindingCorrupt {
		t.Errorf("%+v, %v", found.Findings, err)
	}
}

// TestRepairOfACompactedSegment: it goes on being read and compacted.
func TestRepairOfACompactedSegment(t *testing.T) {
	for _, name := range append(segment.FileNames(0), manifestName, checkpointName) {
		b := newTable(t, crashfs.New(1))
		b.seal("a=1", "b=1", "a=2", "c=1")
		b.leaves(1, 2, 3)
		at, want := int64(20), "[] 3 map[a:2 b:1 c:2]"
		if name == segment.LogName(0) {
			at, want = segment.HeaderSize+4, "[{1 2}] 2 map[a:2 c:2]"
		}
		must(t, errors.Join(b.Close(), b.disk.FlipBit(filepath.Join(testDir, name), 8*at)))
		r, err := PlanRepair(t.Context(), stoppedCleanly(b.disk), soleVoter)
		must(t, err)
		must(t, r.Do(keepNothing))
		b.Log = open(t, b.opening())
		_, err = b.Apply(b.LastIndex())
		must(t, errors.Join(err, b.SettleEnd()))
		b.seal("c=2")
		must(t, errors.Join(b.compact(), sound(t, b.Log)))
		records, err := consume(b.Log, 0, 1000)
		must(t, err)
		if got := fmt.Sprint(r.Lost, len(records), stateOf(records)); got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}

// killed is a log of one segment whose checkpoint and index know nothing of its frames. The second
// term begins with two internal entries.
func killed(t *testing.T) (*crashfs.FS, []stored) {
	disk := crashfs.New(1)
	l := create(t, smallOptions(disk))
	defer l.Close()
	list := mustAppend(t, l, internalFrame(1, segment.KindConfiguration, "voters"), internalFrame(2, segment.KindNoop, ""),
		internalFrame(2, segment.KindBarrier, ""), batchOfRecords(2, 1, 30, 1, 1000), batchOfRecords(2, 1, 30, 2, 1000))
	return disk.Clone(1), list
}

// TestRepairAfterAPowerCut: what a start would have mended by itself does not stop a repair halfway.
func TestRepairAfterAPowerCut(t *testing.T) {
	for _, gone := range [][]string{{checkpointName, segment.IndexName(0)}, {segment.HeaderName(0)}} {
		disk, list := killed(t)
		torn := len(slices.Concat(list[0].frame, list[1].frame, list[2].frame, list[3].frame)) - 2
		must(t, disk.FlipBit(filepath.Join(testDir, segment.LogName(0)), 8*int64(torn)))
		for _, name := range gone {
			must(t, disk.Remove(filepath.Join(testDir, name)))
		}
		r, err := PlanRepair(t.Context(), smallOptions(disk), soleVoter)
		must(t, err)
		must(t, r.Do(keepNothing))
		l := open(t, smallOptions(disk))
		if l.LastIndex() != 3 {
			t.Errorf("without %v: %d entries", gone, l.LastIndex())
		}
		must(t, l.Close())
	}
}

// TestRepairOfTheFirstEntries: without a checkpoint only they say who votes, and where a term begins.
func TestRepairOfTheFirstEntries(t *testing.T) {
	for _, gone := range []bool{false, true} {
		disk, list := killed(t)
		path, at := filepath.Join(testDir, segment.LogName(0)), int64(0)
		for _, e := range list[:3] {
			at += int64(len(e.frame))
			must(t, disk.FlipBit(path, 8*at-1))
		}
		if gone {
			must(t, disk.Remove(path))
		}
		r, err := PlanRepair(t.Context(), stoppedCleanly(disk), soleVoter)
		must(t, err)
		must(t, r.Do(keepNothing))
		l := open(t, smallOptions(disk))
		_, err = l.Apply(l.LastIndex())
		if term, _ := l.TermOf(3); !bytes.Equal(l.AppliedState().Configuration, soleVoter) || !gone && term != 2 {
			t.Errorf("%+v, and term %d before the first record", l.AppliedState(), term)
		}
		must(t, errors.Join(err, l.Close()))
	}
}
