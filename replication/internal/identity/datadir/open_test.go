package datadir

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// TestOpenRejects checks that each unusable directory is rejected and left untouched.
func TestOpenRejects(t *testing.T) {
	good, err := NodeFile{Node: 3, Incarnation: 0x1234, Cluster: "C1", Starts: 7}.encode()
	if err != nil {
		t.Fatal(err)
	}
	const newer = `{"format":999,"node":"three","checksum":"%s"}`
	flipped := slices.Clone(good)
	flipped[slices.Index(flipped, '3')] = '4'
	rows := []struct {
		name  string
		files map[string]string
		want  error
		text  string
	}{
		{"a newer format", map[string]string{"FORMAT": "millrace 999\n", "node.json": string(good)}, ErrFormat, `says "millrace 999": written by a newer`},
		{"a newer node.json", map[string]string{"FORMAT": "millrace 1\n", "node.json": fmt.Sprintf(newer, nodeSum(fmt.Appendf(nil, newer, "")))}, segment.ErrNewerFormat, "node.json"},
		{"another program's", map[string]string{"FORMAT": "cafebabe"}, ErrFormat, "FORMAT"},
		{"an endless format", map[string]string{"FORMAT": strings.Repeat("x", 2000)}, vfs.ErrTooLarge, "FORMAT"},
		{"another node's", map[string]string{"FORMAT": "millrace 1\n", "node.json": string(mustEncode(t, NodeFile{Node: 8, Incarnation: 1}))}, ErrOtherNode, "belongs to node 8, not to node 3: start with --node-id 8"},
		{"a flipped digit", map[string]string{"FORMAT": "millrace 1\n", "node.json": string(flipped)}, ErrNodeFile, "checksum"},
		{"an empty node.json", map[string]string{"FORMAT": "millrace 1\n", "node.json": ""}, ErrNodeFile, "node.json"},
		{"node.json lost", map[string]string{"FORMAT": "millrace 1\n", "votes.log": "x"}, ErrNodeFile, "has votes.log but no node.json"},
		{"topics without anything", map[string]string{"topics/a": "x"}, ErrNodeFile, "has topics but no node.json"},
	}
	for _, row := range rows {
		fs := crashfs.New(1)
		if err := fs.MkdirAll("/d/topics"); err != nil {
			t.Fatal(err)
		}
		if _, ok := row.files["topics/a"]; !ok {
			_ = fs.Remove("/d/topics")
		}
		for name, text := range row.files {
			if err := vfs.WriteFile(fs, filepath.Join("/d", name), []byte(text)); err != nil {
				t.Fatal(err)
			}
		}
		_, err := OpenInBoot(fs, "/d", 3, "b")
		if !errors.Is(err, row.want) || !strings.Contains(err.Error(), row.text) {
			t.Errorf("%s: %v", row.name, err)
		}
		for name, text := range row.files {
			if data, err := vfs.ReadFile(fs, filepath.Join("/d", name), 1<<20); err != nil || string(data) != text {
				t.Errorf("%s: %s was changed: %v", row.name, name, err)
			}
		}
		if errors.Is(row.want, ErrFormat) {
			if names, _ := fs.List("/d"); len(names) != len(row.files) {
				t.Errorf("%s: the folder was touched: %v", row.name, names)
			}
		}
	}
	if _, err := OpenInBoot(crashfs.New(1), "/d", -1, ""); err == nil {
		t.Error("a negative node id was accepted")
	}
}

func TestDirectoryInUse(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "a", "b")
	n, err := Open(vfs.OS(), dir, 1)
	if err != nil {
		t.Fatal(err)
	}
	_, err = Open(vfs.OS(), dir, 1)
	if !errors.Is(err, ErrInUse) || !strings.Contains(err.Error(), dir) {
		t.Errorf("opened twice: %v", err)
	}
	if err := errors.Join(n.RecordBoot(), n.Close()); err != nil {
		t.Fatal(err)
	}
	if n, err = Open(vfs.OS(), dir, 1); err != nil {
		t.Fatal(err)
	}
	if bootID(vfs.OS(), dir) != "" && !n.SameBoot() {
		t.Error("two starts of one boot count as two boots")
	}
	if err := errors.Join(n.Close(), n.Close()); err != nil {
		t.Fatal(err)
	}
	if n.MarkClean() == nil {
		t.Error("a closed folder was written")
	}
}

// TestCrashWhileOpening cuts the power at each change that Open makes. The next Open must find the
// directory usable, and the start counter above any value that a caller has seen.
func TestCrashWhileOpening(t *testing.T) {
	for nth := 1; ; nth++ {
		fs := crashfs.New(int64(nth))
		fault := fs.Inject(crashfs.Fault{Op: crashfs.OpChange, Nth: nth, Do: func() { fs.Crash(crashfs.CrashOptions{}) }})
		n, err := OpenInBoot(fs.Mount(), "/x/y/data", 1, "b")
		seen := uint64(0)
		var incarnation metadata.Incarnation
		if err == nil {
			seen, incarnation = n.Starts(), n.Incarnation()
			_ = n.Close()
		}
		fault.Remove()
		fs.Crash(crashfs.CrashOptions{})
		again, openErr := OpenInBoot(fs.Mount(), "/x/y/data", 1, "b")
		if openErr != nil {
			t.Fatalf("crash at change %d: %v", nth, openErr)
		}
		if again.Starts() <= seen || seen > 0 && again.Incarnation() != incarnation {
			t.Fatalf("crash at change %d: start %d after %d", nth, again.Starts(), seen)
		}
		_ = again.Close()
		if err == nil {
			t.Logf("%d changes", nth-1)
			return
		}
	}
}
