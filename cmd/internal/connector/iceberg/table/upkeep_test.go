package table

import (
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestUpkeepBoundsFilesManifestsAndSnapshots(t *testing.T) {
	r := newRig(t)
	table := r.create()

	const days, commits = 4, 120
	for i := range int32(commits) {
		r.now = r.now.Add(retention / 5)
		must(t, r.tryAppend(table, firstSchema, 1, i%days))
		must(t, table.Compact(r.ctx))
		must(t, table.DeleteExpired(r.ctx))

		files, manifests, snapshots := table.Totals().Files, len(table.manifests), len(table.metadata.Snapshots)
		if files > days*(filesToMerge-1) || manifests >= maxSmallManifests || snapshots > 7+days {
			t.Fatalf("after commit %d: %d files, %d manifests, %d snapshots", i, files, manifests, snapshots)
		}
	}

	// No sweep has run.
	r.expectClean(commits)
}

func TestRetentionCountsFromTheReplacement(t *testing.T) {
	r := newRig(t)
	table := r.create()
	r.appendRows(table, 1)

	r.now = r.now.Add(100 * retention)
	must(t, r.tryAppend(table, laterSchema, 1, 0))
	if len(table.metadata.Snapshots) != 2 || len(table.metadata.Schemas) != 2 {
		t.Fatal("the snapshot that a query may just be reading is gone")
	}

	r.now = r.now.Add(retention + time.Second)
	r.appendRows(table, 1)
	if table.metadata.Snapshots[0].SequenceNumber != 2 || len(table.metadata.Schemas) != 1 {
		t.Fatal("the first snapshot or its schema is still there")
	}
}

func TestVersionFileStaysAsLongAsItsSnapshot(t *testing.T) {
	r := newRig(t)
	table := r.create()

	const commitsInRetention = 25
	for range commitsInRetention + 5 {
		r.now = r.now.Add(retention / commitsInRetention)
		r.appendRows(table, 1)
	}
	must(t, table.DeleteExpired(r.ctx))

	var ofFiles, retained []int64
	for _, name := range r.named(".metadata.json") {
		version, _ := parseVersionName(name)
		m, err := parseMetadata([]byte(r.get(name)), version)
		must(t, err)
		ofFiles = append(ofFiles, m.LastSequenceNumber)
	}
	for _, s := range table.metadata.Snapshots {
		retained = append(retained, s.SequenceNumber)
	}

	slices.Sort(ofFiles)
	if !slices.Equal(ofFiles, retained) {
		t.Errorf("the snapshots %v have their files, want %v", ofFiles, retained)
	}
}

func TestVersionFilesAreBounded(t *testing.T) {
	const versions = 100

	for name, c := range map[string]struct {
		size            int64
		snapshots, kept int
	}{
		"few snapshots": {size: 1, snapshots: 2, kept: minKeptVersions},
		"large files":   {size: maxVersionsBytes / 32, snapshots: 90, kept: 32},
		"huge files":    {size: maxVersionsBytes, snapshots: 90, kept: minKeptVersions},
	} {
		listed := metadataListing{newest: versions, versionSizes: map[int64]int64{}}
		for i := range int64(versions) {
			listed.versionSizes[i+1] = c.size
		}

		kept := versions - len(expiredVersions(listed, c.snapshots, false))
		if kept != c.kept {
			t.Errorf("%s: %d stay, want %d", name, kept, c.kept)
		}
	}
}

func TestWrongClocksLeaveTheLogInOrder(t *testing.T) {
	r := newRig(t)
	table := r.create()

	const year = 365 * 24 * time.Hour
	for _, jump := range []time.Duration{0, -10 * time.Minute, year, -year, 2 * retention} {
		r.now = r.now.Add(jump)
		r.appendRows(table, 1)

		if !slices.IsSortedFunc(table.metadata.SnapshotLog, func(a, b logEntry) int { return int(a.Timestamp - b.Timestamp) }) {
			t.Fatalf("after a jump of %s: %v", jump, table.metadata.SnapshotLog)
		}
	}

	if len(table.metadata.Snapshots) != 2 {
		t.Errorf("snapshots do not expire: %v", table.metadata.SnapshotLog)
	}
}

func TestMergesGoByDayAndSizeClass(t *testing.T) {
	const MiB = 1 << 20
	files := func(n int, day int32, size int64) []smallFile {
		return slices.Repeat([]smallFile{{day: day, size: size}}, n)
	}

	for name, c := range map[string]struct {
		files  []smallFile
		inputs []int
	}{
		"nine of each":        {slices.Concat(files(9, 0, 100), files(9, 1, 100), files(9, 0, MiB), files(9, 0, 8*MiB)), nil},
		"two days at once":    {slices.Concat(files(10, 0, 100), files(12, 1, 100)), []int{10, 12}},
		"up to a full file":   {files(10, 0, 7*MiB), []int{6}},
		"the largest":         {files(10, 0, 32*MiB-1), []int{2}},
		"one large at a time": {slices.Concat(files(10, 0, 20*MiB), files(10, 1, 20*MiB)), []int{2}},
	} {
		var inputs []int
		for _, merge := range planMerges(c.files) {
			inputs = append(inputs, len(merge))
		}
		if !slices.Equal(inputs, c.inputs) {
			t.Errorf("%s: merges of %v files, want %v", name, inputs, c.inputs)
		}
	}
}

func TestLargeManifestsAreRewrittenAlone(t *testing.T) {
	current := []manifestFile{
		{Path: "large", Size: smallManifestBytes, ExistingFiles: 1},
		{Path: "large, loses", Size: smallManifestBytes, ExistingFiles: 1},
		{Path: "small, loses", AddedFiles: 1},
		{Path: "without files", DeletedFiles: 1},
	}

	plan := planManifests(current, map[string]bool{"large, loses": true, "small, loses": true})
	for want, got := range map[string][]manifestFile{"large": plan.kept, "large, loses": plan.rewritten, "small, loses": plan.merged} {
		if len(got) != 1 || got[0].Path != want {
			t.Errorf("got %v, want only %q", got, want)
		}
	}
}

func flipBit(content string) string {
	data := []byte(content)
	data[len(data)/2] ^= 1
	return string(data)
}

func TestDamagedFileIsNamedAndTheOthersAreMerged(t *testing.T) {
	r := newRig(t)
	table := r.create()
	r.appendRows(table, 11)

	name := r.named(dataKind.suffix)[0]
	intact := r.get(name)
	r.put(name, flipBit(intact))

	expectError(t, table.Compact(r.ctx), name+": its checksum is wrong")
	if table.Totals().Files != 2 {
		t.Errorf("the table has %d files, want the damaged and the merged one", table.Totals().Files)
	}

	r.put(name, intact)
	must(t, table.Sweep(r.ctx))
	must(t, table.Compact(r.ctx))
	r.expectClean(11)
}

func TestSweepDeletesNothingInADamagedTable(t *testing.T) {
	base := newRig(t)
	table := base.create()
	_, _, err := base.prepare(table, firstSchema, 1, 0)
	must(t, err)
	base.appendRows(table, 2)

	for name := range base.readSnapshots() {
		r := base.clone()
		table := r.open()
		if strings.HasPrefix(name, dataDir) {
			must(t, r.store.Delete(r.ctx, name))
		} else {
			r.put(name, flipBit(r.get(name)))
		}

		before := r.objects()
		expectError(t, table.Sweep(r.ctx), "the table is damaged: "+name)
		if !maps.Equal(before, r.objects()) {
			t.Errorf("with %s damaged, files were deleted", name)
		}
	}
}

func TestOtherFilesAreNeverDeleted(t *testing.T) {
	r := dueForAllUpkeep(t)
	others := []string{
		"README", "data/v1-export.parquet", "metadata/v01.metadata.json", "metadata/v1.metadata.json.bak", "metadata/manifests/snap-1.avro",
		r.named(dataKind.suffix)[0] + ".bak",
		dataKind.newName("00000000-of-another-table", 1, nil),
	}
	for _, name := range others {
		r.put(name, "theirs")
	}

	table := r.open()
	r.appendRows(table, 5)
	expectError(t, r.keepUp(table), `another program has written "metadata/v01.metadata.json"`)

	for _, name := range others {
		r.get(name)
	}
}

func TestFailedAttemptLeavesNoFiles(t *testing.T) {
	r := newRig(t)
	table := r.create()

	for _, file := range []string{listKind.suffix, versionName(2)} {
		r.at("put", file, func(func() error) error { return syscall.ENOSPC })
		expectError(t, r.tryAppend(table, firstSchema, 1, 0), "no space")
		r.expectClean(0)
	}
}

func TestOnlyTheCurrentSnapshotHasTheOffsetsOfManyPartitions(t *testing.T) {
	r := newRig(t)
	table := r.create()

	position := table.Position()
	for partition := range int32(1000) {
		position.Offsets[partition] = 1 << 30
	}
	for range 3 {
		must(t, table.Begin().Commit(r.ctx, Append{Schema: firstSchema, Position: position}))
	}

	if n := strings.Count(r.get(versionName(table.version)), "millrace.offsets"); n != 1 {
		t.Errorf("%d snapshots have offsets", n)
	}
	if !maps.Equal(r.open().Position().Offsets, position.Offsets) {
		t.Error("the position has changed")
	}
}

func TestAReaderStartsAgainOnlyIfItsVersionMayBeGone(t *testing.T) {
	for commits, wantBehind := range map[int]int64{1: 1, minKeptVersions - 1: minKeptVersions - 1, minKeptVersions: 0} {
		r := newRig(t)
		writer := r.create()
		r.at("get", versionName(writer.version), func(serve func() error) error {
			for range commits {
				r.appendRows(writer, 1)
			}
			return serve()
		})

		read, err := OpenForReading(r.ctx, r.options().Store)
		must(t, err)
		if behind := writer.version - read.version; behind != wantBehind {
			t.Errorf("with %d commits during the read, it is %d behind, want %d", commits, behind, wantBehind)
		}
	}
}
