package process

import (
	"os"
	"path/filepath"

	"github.com/millrace/millrace/internal/archive/store"
)

// Archive returns a directory that is on no broker's disk.
func (s *Stage) Archive() (_ store.Store, location string, _ error) {
	dir := filepath.Join(s.dir, "archive")
	err := os.MkdirAll(dir, 0o755)
	if err != nil {
		return nil, "", err
	}

	if !s.isOnLoopback() {
		err = os.Chown(dir, nobody, nobody)
		if err != nil {
			return nil, "", err
		}
	}

	opened, err := store.Open(dir, store.Options{})
	return opened, dir, err
}
