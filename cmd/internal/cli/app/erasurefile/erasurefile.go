// Package erasurefile reads and writes the file of millrace erase export.
package erasurefile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/millrace/millrace/cmd/internal/textfile"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// Read returns the list in a file. Its errors do not name the file.
func Read(path string) (transfer.ErasureList, error) {
	file, err := os.Open(path)
	if err != nil {
		return transfer.ErasureList{}, textfile.WithoutPath(err)
	}
	defer file.Close()

	text, err := textfile.Read(file, transfer.MaxErasureFileBytes)
	if err != nil {
		return transfer.ErasureList{}, textfile.WithoutPath(err)
	}
	return transfer.DecodeErasureList([]byte(text))
}

// Write stores a list in a file that only its owner can read, since keys can be guessed from their hashes. It
// replaces only an earlier list of the same cluster. Its errors do not name the file.
func Write(path string, list transfer.ErasureList) error {
	earlier, err := Read(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return fmt.Errorf("it exists, and is no earlier list: %w", err)
	case earlier.Cluster != list.Cluster:
		return fmt.Errorf("it has the list of another cluster, %s", earlier.Cluster)
	}

	text, err := list.Encode()
	if err != nil {
		return err
	}
	return textfile.WithoutPath(replace(path, text))
}

// replace gives a file its content at once, so that a crash leaves the earlier one.
func replace(path string, content []byte) error {
	file, err := os.CreateTemp(filepath.Dir(path), ".erasures-*")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())

	_, err = file.Write(content)
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	return os.Rename(file.Name(), path)
}
