//go:build compat

package compat

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

const (
	// archiveSuffix turns the name of a data directory in the zip file into that of its archive.
	archiveSuffix = "-archive"

	// tieredTopic has records that only the archive holds. In the golden folder they are the first
	// archivedRecords, and the rest are on the disk too.
	tieredTopic                    = "tiered"
	archivedRecords, tieredRecords = 200, 203
)

// fillArchived stores schemas, keyed topics, a tiered topic and schedules, all of them in the archive
// too. It saves in dir what the release says about them.
func (f folder) fillArchived(dir string) {
	f.fillSchemas()
	f.fillKeyed()
	f.fillTiered()

	f.do("topic create mistake -p 1", "")
	f.do("produce mistake", "still needed\n")
	f.do("topic delete mistake -y", "")

	f.fillSchedules() // last, since one of its records is soon due
	f.do("archive sync", "")

	for name, line := range map[string]string{
		exportFile:  "schema export",
		pendingFile: "schedule list reminders --format json",
	} {
		must(f.t, os.WriteFile(filepath.Join(dir, name), []byte(f.do(line, "")), 0o644))
	}
}

// checkArchived expects what fillArchived has left.
func (f folder) checkArchived(golden fs.FS) {
	f.checkSchemas(golden)
	f.checkKeyed()
	f.checkSchedules(golden)
	f.want("consume "+tieredTopic+" -e", tieredLines(0, tieredRecords))
}

// tieredLines returns the values of the tiered topic from one offset up to another.
func tieredLines(from, to int) string {
	var lines strings.Builder
	for offset := from; offset < to; offset++ {
		fmt.Fprintln(&lines, "event", offset)
	}
	return lines.String()
}

// fillTiered lets the first records of the tiered topic leave the disk, and keeps the rest there.
func (f folder) fillTiered() {
	f.do("topic create "+tieredTopic+" -p 1 -c remote.storage.enable=true -c local.retention.ms=100", "")
	f.do("produce "+tieredTopic, tieredLines(0, archivedRecords))

	admin := kadm.NewClient(f.client(adminLogin))
	f.syncUntil(func() error { return f.requireLocalStart(admin, archivedRecords) })

	f.do("topic alter "+tieredTopic+" --set local.retention.ms=-2 -y", "")
	f.do("produce "+tieredTopic, tieredLines(archivedRecords, tieredRecords))
}

// syncUntil writes points until check returns nil. Retention and compaction wait for the archive.
func (f folder) syncUntil(check func() error) {
	f.t.Helper()
	eventually(f.t, func() error {
		f.do("archive sync", "")
		return check()
	})
}

// requireLocalStart returns an error unless the records of the tiered topic below an offset have
// left the leader's disk.
func (c *cluster) requireLocalStart(admin *kadm.Client, offset int64) error {
	starts, err := admin.ListLocalLogStartOffsets(c.context(), tieredTopic)
	if err != nil {
		return err
	}

	start, _ := starts.Lookup(tieredTopic, 0)
	if start.Err != nil || start.Offset < offset {
		return fmt.Errorf("the local log of %s starts at %d (%v), want %d", tieredTopic, start.Offset, start.Err, offset)
	}
	return nil
}

// checkOnlyInArchive makes sure that a consumer of the tiered topic has to read the archive.
func (f folder) checkOnlyInArchive() {
	admin := kadm.NewClient(f.client(adminLogin))
	eventually(f.t, func() error { return f.requireLocalStart(admin, archivedRecords) })
}

// continueArchive expects the working tree to add a point to the release's archive, and all of
// that to be readable. Then it restores a topic that only an older point has.
func (f folder) continueArchive(released build) {
	f.do("archive sync", "")
	f.verifyArchive(readersOf(released)...)

	f.do("restore "+f.archive+" --topics mistake -y", "")
	f.want("consume mistake -e", "still needed\n")
}

// verifyArchive lets each build check every byte of the newest point.
func (c *cluster) verifyArchive(builds ...build) {
	c.t.Helper()
	for _, b := range builds {
		run(c.t, "", b.binary, "archive", "verify", c.archive, "--full")
	}
}

// restoreFolder restores the release's archive into a new cluster, as after the loss of all disks,
// and expects the same content as in the data directory.
func restoreFolder(t *testing.T, released build, golden fs.FS) {
	archive := t.TempDir()
	unpack(t, golden, killed+archiveSuffix, archive)

	f := newFolder(t, current)
	f.startWith(1, current)
	f.do("security authorizer enforce -y", "")
	f.do("restore "+archive+" -y", "")

	f.do("schedule enable reminders", "") // a restore pauses it
	f.checkArchived(golden)

	f.want("consume jobs -e -g modern --group-protocol consumer", "accepted\nwaiting\n")
	record, err := f.as("alice", "consume "+tieredTopic+" -n 1", "")
	if record != tieredLines(0, 1) {
		t.Errorf("the restored user alice reads %q (%v), want the first record", record, err)
	}
	if released.hasCluster() {
		f.checkUserGroups()
	}
	if released.hasLimits() {
		f.checkCompleteGroups()
	}

	f.stopAndVerify(current)
}
