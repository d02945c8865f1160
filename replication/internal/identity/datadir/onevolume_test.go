package datadir

import (
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
)

func TestVolumeInsideTheDataDirectory(t *testing.T) {
	disk := crashfs.New(1)
	if err := disk.MkdirAll("/d/topics"); err != nil {
		t.Fatal(err)
	}

	_, err := OpenInBoot(disk, "/d", 3, "b")
	if err == nil || !strings.Contains(err.Error(), "remove that folder; "+oneVolumeAdvice) {
		t.Errorf("a first start: %v", err)
	}

	disk.Inject(crashfs.Fault{Op: crashfs.OpRename, Err: syscall.EXDEV})
	err = Quarantine(disk, "/d/topics", "/d/quarantine/topics")
	if err == nil || !strings.Contains(err.Error(), "move it there yourself") {
		t.Errorf("a move to the quarantine: %v", err)
	}
}
