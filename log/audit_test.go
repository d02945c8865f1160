package log

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// undamaged is an error if an audit finds more than a crash may leave.
func undamaged(o Options) error {
	found, err := Audit(context.Background(), o)
	for _, f := range found.Findings {
		if f.Kind == segment.FindingIndex {
			continue // what a failed sync of it dropped is not written again, and a power cut shows it
		}
		if o.CleanStop || f.Kind != segment.FindingUnfinished && f.Kind != segment.FindingUncertain {
			return fmt.Errorf("the audit finds %+v", f)
		}
	}
	return err
}

// auditedFrame is the size of a frame of auditedLog: four make an index entry, twenty a segment.
const auditedFrame = 1024

// auditedLog is a log of so many frames, after a clean stop, with the options that say so.
func auditedLog(t *testing.T, frames int, seed uint64) (*crashfs.FS, Options) {
	t.Helper()
	disk := crashfs.New(1)
	o := smallOptions(disk)
	o.SegmentBytes = 20 * auditedFrame
	l := create(t, o)
	for i := range uint64(frames) {
		mustAppend(t, l, batchOfRecords(1, 1, auditedFrame-70, seed+i, 0))
	}
	_, err := l.Apply(l.LastIndex())
	must(t, errors.Join(err, l.Close()))
	o.CleanStop = true
	return disk, o
}

// audited are the findings of an audit, a line each. It must change nothing.
func audited(t *testing.T, disk *crashfs.FS, o Options) (lines []string) {
	t.Helper()
	change := disk.Inject(crashfs.Fault{Op: crashfs.OpChange})
	defer change.Remove()
	found, err := Audit(t.Context(), o)
	if err != nil || change.Fired() > 0 {
		t.Fatalf("%d changes, %v", change.Fired(), err)
	}
	for _, f := range found.Findings {
		_, doubt, _ := strings.Cut(f.Detail, "; offsets")
		name := strings.TrimPrefix(filepath.Base(f.File), strings.Repeat("0", 18))
		lines = append(lines, fmt.Sprintf("%s %s %d%s", f.Kind, name, f.Position, strings.TrimSuffix(doubt, " are in doubt")))
	}
	return lines
}

func TestAuditFindsEveryFlippedByte(t *testing.T) {
	disk, o := auditedLog(t, 24, 0)
	if found, err := Audit(t.Context(), o); err != nil || found.Files != 8 || found.Frames != 24 || len(found.Findings) > 0 {
		t.Fatalf("undamaged: %+v, %v", found, err)
	}
	for _, name := range names(t, disk, "") {
		path := filepath.Join(testDir, name)
		info, err := disk.Stat(path)
		must(t, err)
		for at := range info.Size() {
			if strings.HasSuffix(name, ".log") && at%auditedFrame > segment.HeaderSize && at%97 > 0 {
				continue // the bytes of records are all alike to a CRC
			}
			must(t, disk.FlipBit(path, at*8+at%7))
			found, err := Audit(t.Context(), o)
			if f := found.Findings; err != nil || len(f) != 1 || f[0].File != path || f[0].Kind == segment.FindingUnfinished ||
				max(f[0].Position-at, at-f[0].Position) > 4*auditedFrame {
				t.Fatalf("byte %d of %s: %+v, %v", at, name, f, err)
			}
			must(t, disk.FlipBit(path, at*8+at%7))
		}
	}
}

func TestAuditSaysWhatAndWhere(t *testing.T) {
	other, _ := auditedLog(t, 50, 1000) // of the same shape, with other records
	older, _ := auditedLog(t, 30, 0)
	type damage = func(*crashfs.FS, string) error
	from := func(source *crashfs.FS) damage {
		return func(d *crashfs.FS, path string) error {
			data, err := vfs.ReadFile(source, path, 1<<20)
			return errors.Join(err, vfs.WriteFile(d, path, data))
		}
	}
	resize := func(size int64) damage {
		return func(d *crashfs.FS, path string) error {
			file, err := d.Open(path)
			must(t, err)
			return errors.Join(file.Truncate(size), file.Close())
		}
	}
	frames := func(numbers ...int64) damage {
		return func(d *crashfs.FS, path string) (err error) {
			for _, n := range numbers {
				err = errors.Join(err, d.FlipBit(path, 8*(n*auditedFrame+500)))
			}
			return err
		}
	}
	unreadable := func(d *crashfs.FS, path string) error {
		d.Inject(crashfs.Fault{Op: crashfs.OpRead, PathContains: path, Repeat: true})
		return nil
	}
	for name, c := range map[string]struct {
		file   string
		damage damage
		want   []string
	}{
		"two frames apart":    {segment.LogName(20), frames(1, 13), []string{"corrupt 20.log 1024 20 to 23", "corrupt 20.log 13312 32 to 35"}},
		"two frames near":     {segment.LogName(20), frames(3, 5), []string{"corrupt 20.log 3072 20 to 27"}},
		"the last frame":      {segment.LogName(40), frames(9), []string{"corrupt 40.log 9216 48 to 49"}},
		"frames cut":          {segment.LogName(20), resize(5 * auditedFrame), []string{"corrupt 20.log 5120 24 to 39"}},
		"last frames cut":     {segment.LogName(40), resize(9 * auditedFrame), []string{"corrupt 40.log 9216 48 to 49"}},
		"frames too long":     {segment.LogName(20), resize(21 * auditedFrame), []string{"corrupt 20.log 20480"}},
		"frames missing":      {segment.LogName(20), remove, []string{"missing 20.log -1"}},
		"frames swapped":      {segment.LogName(20), from(other), []string{"corrupt 20.log 0 20 to 39"}},
		"frames unreadable":   {segment.LogName(20), unreadable, []string{"unreadable 20.log 0"}},
		"index missing":       {segment.IndexName(20), remove, []string{"index 20.idx -1"}},
		"index unreadable":    {segment.IndexName(20), unreadable, []string{"unreadable 20.idx -1"}},
		"index older":         {segment.IndexName(20), from(older), []string{"index 20.idx 128"}},
		"index swapped":       {segment.IndexName(20), from(other), []string{"index 20.idx -1"}},
		"header missing":      {segment.HeaderName(20), remove, []string{"missing 20.hdr -1"}},
		"header older":        {segment.HeaderName(20), from(older), []string{"corrupt 20.hdr -1"}},
		"manifest missing":    {manifestName, remove, []string{"missing manifest -1"}},
		"manifest older":      {manifestName, from(older), []string{"corrupt 40.log -1", "corrupt checkpoint -1"}},
		"checkpoint missing":  {checkpointName, remove, []string{"missing checkpoint -1"}},
		"checkpoint is older": {checkpointName, from(older), nil}, // the start takes longer, that is all
	} {
		disk, o := auditedLog(t, 50, 0)
		must(t, c.damage(disk, filepath.Join(testDir, c.file)))
		if diff := cmp.Diff(c.want, audited(t, disk, o)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestAuditClassifiesTheEndAsOpenDoes(t *testing.T) {
	for want, spoiled := range map[string][]byte{"unfinished 00.log 2048": make([]byte, 512), "uncertain 00.log 2048": {0}} {
		disk, o := auditedLog(t, 2, 0)
		l := open(t, o)
		mustAppend(t, l, batchOfRecords(1, 1, auditedFrame-70, 9, 0))
		disk.Crash(crashfs.CrashOptions{})
		must(t, disk.Corrupt(filepath.Join(testDir, segment.LogName(0)), 2*auditedFrame+512, spoiled))
		o.CleanStop = false
		if got := audited(t, disk, o); !slices.Equal(got, []string{want}) {
			t.Errorf("got %q, want %q", got, want)
		}
		if r := open(t, o).Recovery(); r.Uncertain != strings.HasPrefix(want, "uncertain") || r.CutBytes == 0 {
			t.Errorf("%s, and Open says %+v", want, r)
		}
	}
}

// TestAuditBesideAWriter lets the log change before each call of an audit in turn. What is
// damaged is found all the same, and nothing else.
func TestAuditBesideAWriter(t *testing.T) {
	grow := func(l *Log, frames int) {
		for i := range uint64(frames) {
			mustAppend(t, l, batchOfRecords(2, 1, 700, i, 0))
		}
	}
	for name, change := range map[string]func(*Log){
		"append": func(l *Log) { grow(l, 3) },
		"cut":    func(l *Log) { must(t, l.TruncateSuffix(51)); grow(l, 1) },
		"roll and trim": func(l *Log) {
			grow(l, 30)
			mustAppend(t, l, trimDraft(2, 20, 50))
			_, err := l.Apply(l.LastIndex())
			must(t, errors.Join(err, l.Reclaim()))
		},
	} {
		for nth, fired := 1, true; fired; nth++ {
			disk, o := auditedLog(t, 50, 0)
			l := open(t, o)
			grow(l, 16)
			must(t, disk.FlipBit(filepath.Join(testDir, segment.LogName(20)), 8*500))
			o.CleanStop, o.SameBoot = false, true
			fault := disk.Inject(crashfs.Fault{Nth: nth, Do: func() { change(l) }})
			found, err := Audit(t.Context(), o)
			fault.Remove()
			if f := found.Findings; err != nil || len(f) != 1 || filepath.Base(f[0].File) != segment.LogName(20) {
				t.Fatalf("%s before call %d: %+v, %v", name, nth, f, err)
			}
			fired = fault.Fired() > 0
			must(t, l.Close())
		}
	}
}

// TestAuditOfABusyLogReadsItOnce: an append comes before every read.
func TestAuditOfABusyLogReadsItOnce(t *testing.T) {
	disk, o := auditedLog(t, 10, 0)
	l := open(t, o)
	defer l.Close()
	o.CleanStop, o.SameBoot = false, true
	write := func() { mustAppend(t, l, batchOfRecords(1, 1, 10, 0, 0), batchOfRecords(1, 1, 10, 0, 0)) }
	write()
	defer disk.Inject(crashfs.Fault{Op: crashfs.OpRead, PathContains: ".log", Repeat: true, Do: write}).Remove()
	trace := disk.Trace()
	found, err := Audit(t.Context(), o)
	if looks := trace.Count(crashfs.OpOpen, manifestName); err != nil || len(found.Findings) > 0 || looks != 1 {
		t.Errorf("%+v in %d looks, %v", found, looks, err)
	}
}

func TestAuditEnds(t *testing.T) {
	disk, o := auditedLog(t, 1, 0)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Audit(ctx, o); !errors.Is(err, context.Canceled) {
		t.Errorf("interrupted: %v", err)
	}
	must(t, disk.RemoveAll(testDir))
	if _, err := Audit(t.Context(), o); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without a folder: %v", err)
	}
}
