package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/testing/testbroker"
)

func TestAnExportedListKeepsErasedRecordsOutOfAnotherCluster(t *testing.T) {
	e := startErasing(t)
	other := " -b " + testbroker.Start(t, map[string]string{"offsets.topic.num.partitions": "1"}).KafkaAddr()
	backup, list := t.TempDir(), filepath.Join(t.TempDir(), "erasures.json")

	e.want("", "topic create orders -p 1", 0)
	e.want("first\nby-key-secret\n", "produce orders -k c-7", 0)
	e.want("kept\nby-text-secret\n", "produce orders -k c-8", 0)
	e.want("", "backup "+backup, 0)
	e.want("", "erase orders --key c-7 -y", 0)
	e.want("", "erase orders --text by-text-secret -y", 0)

	e.want("", "erase export "+list, 0, "wrote 2 erasures")
	e.want("", "erase export "+list, 0, "wrote 2 erasures")
	written, err := os.ReadFile(list)
	check(t, err)
	if strings.Contains(string(written), "c-7") {
		t.Errorf("the list has the key: %s", written)
	}

	cut := filepath.Join(t.TempDir(), "cut.json")
	check(t, os.WriteFile(cut, written[:len(written)-20], 0o600))
	e.want("", "restore -y "+backup+" --erasures "+cut+other, app.ExitUsage, "it is cut off")
	e.want("", "erase export "+cut, app.ExitError, "it exists, and is no earlier list")

	e.want("", "restore -y "+backup+" --erasures "+list+other, 0, "the records that were erased from orders are left out")
	if read := e.want("", "consume orders -e -f %v"+other, 0); strings.TrimSpace(read.out) != "kept" {
		t.Errorf("the restored topic has %q", read.out)
	}
}
