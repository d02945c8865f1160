package datadir

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment/vfs"
)

func TestExpectedCluster(t *testing.T) {
	of := func(cluster string) map[string][]byte {
		return map[string][]byte{"node.json": mustEncode(t, NodeFile{Node: 1, Incarnation: 1, Cluster: cluster})}
	}
	alone, joining := Expectation{Cluster: "ours"}, Expectation{Cluster: "ours", MayJoin: true}

	for name, row := range map[string]struct {
		expected Expectation
		files    map[string][]byte // nil: there is no directory
		want     error
	}{
		"nothing is expected":              {Expectation{}, of("theirs"), nil},
		"the same cluster":                 {alone, of("ours"), nil},
		"another cluster":                  {joining, of("theirs"), ErrOtherCluster},
		"no directory":                     {alone, nil, ErrOtherCluster},
		"an empty directory":               {alone, map[string][]byte{}, ErrOtherCluster},
		"a node that has never joined":     {alone, of(""), ErrOtherCluster},
		"no directory, with --join":        {joining, nil, nil},
		"a node that waits, with --join":   {joining, of(""), nil},
		"a corrupt node.json":              {joining, map[string][]byte{"node.json": []byte("{")}, ErrNodeFile},
		"data that has lost its node.json": {alone, map[string][]byte{"votes.log": nil}, ErrNodeFile},
	} {
		disk := crashfs.New(1)
		if row.files != nil {
			if err := disk.MkdirAll("/data"); err != nil {
				t.Fatal(err)
			}
		}
		for file, content := range row.files {
			if err := vfs.WriteFile(disk, "/data/"+file, content); err != nil {
				t.Fatal(err)
			}
		}
		change := disk.Inject(crashfs.Fault{Op: crashfs.OpChange})

		if err := row.expected.Check(disk, "/data"); !errors.Is(err, row.want) {
			t.Errorf("%s: got %v, want %v", name, err, row.want)
		}
		if change.Fired() > 0 {
			t.Errorf("%s: the check wrote to the disk", name)
		}
	}
}
