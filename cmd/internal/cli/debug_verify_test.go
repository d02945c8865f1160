package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/replication/foldertest"
)

// verdict are the kinds of the problems and notes that verify finds in a folder.
func verdict(t *testing.T, dir string) string {
	t.Helper()
	var out debugVerifyOutput
	check(t, json.Unmarshal([]byte(run(t, "", "debug", "verify", dir, "--format", "json").out), &out))
	var kinds []string
	for _, f := range append(out.Problems, out.Notes...) {
		kinds = append(kinds, string(f.Kind))
	}
	return strings.Join(kinds, " ")
}

// TestVerifyWhileAReplicaIsRemoved: its votes go first, then its files, one by one.
func TestVerifyWhileAReplicaIsRemoved(t *testing.T) {
	_, find := firstFolder(t)
	data, replica := find("../killed"), find("../killed/topics/trimmed/*")
	check(t, foldertest.ForgetVotes(data, replica))
	files, _ := filepath.Glob(replica + "/*")
	for _, file := range files {
		check(t, os.Remove(file))
		if got := verdict(t, data); got != "unfinished" {
			t.Errorf("without %s: %q", filepath.Base(file), got)
		}
	}
}

// TestVerifyFindsLostReplicas: each file is sound by itself, and no broker would run the replica.
func TestVerifyFindsLostReplicas(t *testing.T) {
	emptied := func(_, replica, _ string) { check(t, os.RemoveAll(replica), os.Mkdir(replica, 0o755)) }
	voteless := func(data, replica, _ string) { check(t, foldertest.ForgetVotes(data, replica)) }
	swapped := func(_, replica, other string) { check(t, os.RemoveAll(replica), os.CopyFS(replica, os.DirFS(other))) }
	for i, c := range []struct {
		end    string
		damage func(data, replica, other string)
		want   string
	}{
		{"stopped", emptied, "missing"},
		{"killed", emptied, "missing"},
		{"stopped", swapped, "corrupt"},
		{"killed", swapped, "corrupt"},
		{"stopped", voteless, "corrupt"},
		{"killed", voteless, "unfinished"}, // as at the begin of a removal
	} {
		_, find := firstFolder(t)
		in := "../" + c.end
		c.damage(find(in), find(in+"/topics/trimmed/*"), find(in+"/topics/codecs/*"))
		if got := verdict(t, find(in)); got != c.want {
			t.Errorf("case %d: got %q, want %q", i, got, c.want)
		}
	}
}

func TestVerifyOfADataFolderWithAStraySegmentFile(t *testing.T) {
	dir, find := firstFolder(t)
	header := find("topics/codecs/*/*.hdr")
	check(t, os.Rename(header, filepath.Join(dir, filepath.Base(header))))
	if got := verdict(t, dir); got != "missing" {
		t.Errorf("got %q", got)
	}
}
