package metadata

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/millrace/millrace/segment"
)

func TestArchiveFencesAndSurvivesASnapshot(t *testing.T) {
	id, d := segment.TopicID{1}, draft{View{level: archiveLevel, targetLevel: archiveLevel}}
	d.putTopic(&Topic{Name: "t", ID: id, Configs: map[string]string{"remote.storage.enable": "true"}, Partitions: []Partition{{Replicas: []Replica{{}}}}})
	at := func(start segment.Offset) []ArchiveStart { return []ArchiveStart{{id, 0, start, true}} }
	for i, step := range []struct {
		cmd   Command
		code  Code
		start segment.Offset
	}{
		{&ProposePoint{0, []byte("a")}, OK, 0},
		{&ProposePoint{0, []byte("b")}, ConfigsChanged, 0},
		{&RaiseStarts{at(9)}, OK, 9},
		{&PublishPoint{Point: 1, Content: []byte("a"), Replaced: at(8), RaiseStarts: RaiseStarts{at(5)}}, OK, 9},
		{&ProposePoint{0, []byte("b")}, ConfigsChanged, 9},
		{&PublishPoint{Seen: 4, End: true}, Malformed, 9},
		{&PublishPoint{Seen: 4, Point: 2, Content: []byte("c"), Replaced: at(9), RaiseStarts: RaiseStarts{at(5)}}, OK, 5},
		{&ProposePoint{7, []byte("d")}, OK, 5},
	} {
		if d.index++; step.cmd.apply(&d).Code != step.code || d.ArchiveStart(id, 0).Start != step.start {
			t.Fatalf("step %d: want %+v", i, step)
		}
	}
	var b bytes.Buffer
	if err := d.WriteSnapshot(&b); err != nil {
		t.Fatal(err)
	}
	read, err := ReadSnapshot(bytes.NewReader(golden(t, "snapshot_archive", b.Bytes())))
	if err != nil || !reflect.DeepEqual(read.Archive(), d.Archive()) || read.ArchiveStart(id, 0) != at(5)[0] {
		t.Fatalf("got %+v, %v", read, err)
	}
}
