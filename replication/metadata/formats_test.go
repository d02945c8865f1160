package metadata

import (
	"testing"

	"github.com/millrace/millrace/segment"
)

// TestLayoutsAreInTheListOfFormats: an older program must refuse a folder by its FORMAT, and not
// at the first command that it does not know.
func TestLayoutsAreInTheListOfFormats(t *testing.T) {
	layouts := 0
	for _, row := range commands {
		layouts += int(row.version)
	}
	if envelopeVersion != 1 || layouts != 22 || snapshotVersion != 9 {
		t.Errorf("%d layouts of commands and snapshots of version %d are not formats %d and %d: add one to the list in package segment",
			layouts, snapshotVersion, segment.FormatCommands1, segment.FormatSnapshot9)
	}
}
