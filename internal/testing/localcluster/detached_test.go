package localcluster

import (
	"os"
	"path/filepath"
	"testing"
)

func TestBrokerIsKnownByAnyPathToItsData(t *testing.T) {
	dir := t.TempDir()
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(dir, link); err != nil {
		t.Fatal(err)
	}

	line := "millrace\x00server\x00--data-dir\x00" + dir + "\x00--node-id\x001\x00"
	if !namesDataDir(line, link) {
		t.Error("the broker is not found through a symbolic link")
	}
	if namesDataDir(line, t.TempDir()) {
		t.Error("another cluster's broker is taken for this one")
	}
	if namesDataDir("ls\x00"+dir+"\x00", dir) {
		t.Error("another program is taken for the broker")
	}
}
