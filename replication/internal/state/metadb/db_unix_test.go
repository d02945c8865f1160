//go:build unix

// Windows lets nobody truncate a file that is mapped, as bbolt's is.

package metadb

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// TestDamageWhileItIsOpen: raft still reads what it wrote, and a write is an error, not a SIGBUS.
func TestDamageWhileItIsOpen(t *testing.T) {
	for _, left := range []int64{0, 8192} {
		db := filled(t, "one")
		want := content(t, db)
		must(t, os.Truncate(filepath.Join(db.dir, FileName), left))
		if err := db.StoreLogs(entries(32, 32, 1)); !errors.As(err, new(*DamageError)) || content(t, db) != want {
			t.Errorf("with %d bytes left: %v", left, err)
		}
	}
}
