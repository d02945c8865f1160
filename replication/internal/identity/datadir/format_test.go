package datadir

import (
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment/vfs"
)

// TestFormatIsRaisedFirst checks that no crash leaves a file of a later format than FORMAT says.
func TestFormatIsRaisedFirst(t *testing.T) {
	for seed := range int64(200) {
		disk := crashfs.New(seed)
		testutil.Must(t, vfs.WriteFile(disk, "/FORMAT", []byte("millrace 1\n")))
		disk.Inject(crashfs.Fault{Op: crashfs.OpRename, PathContains: NodeFileName, Do: func() { disk.Crash(crashfs.CrashOptions{}) }})
		_, _ = Open(disk.Mount(), "/", 1)
		if format, err := CheckFormat(disk, "/"); format != metadata.BaseLevel.Format() {
			t.Fatalf("seed %d: format %d, %v", seed, format, err)
		}
	}
}
