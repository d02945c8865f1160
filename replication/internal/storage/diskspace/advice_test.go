package diskspace

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
)

// A volume with much free space is short of it all the same while a snapshot does not fit.
func TestAdviceForASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := crashfs.New(1)
		disk.SetFree(100 << 20)
		fsys := disk.Mount()
		if err := fsys.MkdirAll("/data/topics/closed/replica"); err != nil {
			t.Fatal(err)
		}
		file, err := fsys.Create("/data/topics/closed/replica/0.log")
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(file.Preallocate(0, 4<<20), file.Close()); err != nil {
			t.Fatal(err)
		}

		tracker := NewTracker(fsys, "/data", 1, DefaultReserve)
		tracker.Refresh()
		tracker.Survey(nil, testLayout)
		tracker.NoteSnapshot(200<<20, false)
		if u := tracker.Last(); !u.Short || u.Lacks != 200<<20 || !strings.Contains(u.Advice, "topic closed 4.0 MiB") {
			t.Errorf("after a snapshot did not fit: %#v", u)
		}

		time.Sleep(2 * wantedFor) // virtual
		if u := tracker.Last(); u.Short || u.Advice != "" {
			t.Errorf("after the leader has given up: %#v", u)
		}
	})
}

var testLayout = Layout{
	Quarantine: "quarantine",
	IsOwn:      func(name string) bool { return name == "journal" },
	IsReplica:  func(name string) bool { return name == "replica" },
}

func TestAdviceNamesForeignFiles(t *testing.T) {
	disk := crashfs.New(1)
	disk.SetFree(40 << 20)
	fsys := disk.Mount()
	for path, size := range map[string]int64{
		"/data/journal":                     3 << 20,
		"/data/dump.tar":                    20 << 20,
		"/data/topics/old/notes":            10 << 20,
		"/data/topics/closed/replica/0.log": 5 << 20,
	} {
		if err := fsys.MkdirAll(filepath.Dir(path)); err != nil {
			t.Fatal(err)
		}
		file, err := fsys.Create(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(file.Preallocate(0, size), file.Close()); err != nil {
			t.Fatal(err)
		}
	}

	tracker := NewTracker(fsys, "/data", 1, DefaultReserve)
	tracker.Refresh()
	tracker.Survey(nil, testLayout)

	want := "other files take 30.0 MiB (/data/dump.tar 20.0 MiB, /data/topics/old 10.0 MiB), " +
		"topics take 5.0 MiB (topic closed 5.0 MiB), the metadata and the journal take 3.0 MiB; " +
		string(removeOthers) + ", or enlarge the volume"
	if got := tracker.Last().Advice; got != want {
		t.Errorf("\n got %s\nwant %s", got, want)
	}
	if got := tracker.NoSpaceError().Error(); strings.Contains(got, "dump.tar") {
		t.Errorf("a producer learns the name of a file: %s", got)
	}
}

func TestAdvice(t *testing.T) {
	const mib = 1 << 20
	for name, tt := range map[string]struct {
		contents contents
		want     string
	}{
		"the quarantine is largest": {
			contents{used: 76 * mib, quarantine: 45 * mib, quarantineDir: "/data/quarantine", topics: []TopicSize{{"orders", 30 * mib, ShortenTopic}}},
			"/data/quarantine takes 45.0 MiB, topics take 30.0 MiB (topic orders 30.0 MiB); " +
				string(emptyQuarantine) + ", or " + string(ShortenTopic) + ", or enlarge the volume",
		},
		"the topics are too small to help": {
			contents{used: 76 * mib, topics: []TopicSize{{"orders", mib, ShortenTopic}}},
			"other files take 75.0 MiB, topics take 1.0 MiB; " + string(removeOthers) + ", or enlarge the volume",
		},
		"a compacted topic cannot be trimmed": {
			contents{used: 2048 * mib, topics: []TopicSize{{"latest", 2048 * mib, DeleteTopic}}},
			"topics take 2.0 GiB (topic latest 2.0 GiB); " + string(DeleteTopic) + ", or enlarge the volume",
		},
		"only the broker's own": {
			contents{used: 76 * mib, own: 16 * mib, topics: []TopicSize{{"__consumer_offsets", 60 * mib, NoRemedy}}},
			"topics take 60.0 MiB (topic __consumer_offsets 60.0 MiB), the metadata and the journal take 16.0 MiB; enlarge the volume",
		},
	} {
		if got := tt.contents.advice(namedTopics); got != tt.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, tt.want)
		}
	}
}

// The log of a replica does not count the snapshot that it is receiving.
func TestAdviceCountsAHalfCopiedReplicaWithItsTopic(t *testing.T) {
	disk := crashfs.New(1)
	disk.SetFree(40 << 20)
	fsys := disk.Mount()
	if err := fsys.MkdirAll("/data/topics/orders/replica"); err != nil {
		t.Fatal(err)
	}
	file, err := fsys.Create("/data/topics/orders/replica/half")
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(file.Preallocate(0, 20<<20), file.Close()); err != nil {
		t.Fatal(err)
	}

	tracker := NewTracker(fsys, "/data", 1, DefaultReserve)
	tracker.Refresh()
	tracker.NoteSnapshot(30<<20, false)
	tracker.Survey([]TopicSize{{Name: "orders", Bytes: 1000}}, testLayout)

	advice := tracker.Last().Advice
	if !strings.Contains(advice, "topic orders 20.0 MiB") || strings.Contains(advice, "other files") {
		t.Error(advice)
	}
}
