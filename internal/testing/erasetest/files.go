package erasetest

import (
	"errors"
	"io"
	"io/fs"
	"maps"
	"math"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/millrace/millrace/segment/vfs"
)

// SearchFiles returns a path for each text that the first group of a pattern matches in the files below a directory.
// It inflates nothing, and skips the quarantine and the torn files, which the status names. A broker may run meanwhile.
func SearchFiles(files vfs.FS, dir string, pattern *regexp.Regexp) (map[string]string, error) {
	paths := map[string]string{}
	names, err := files.List(dir)
	if err != nil {
		return nil, err
	}

	for _, name := range names {
		if name == "quarantine" || strings.HasSuffix(name, ".torn") {
			continue
		}

		found, err := searchPath(files, filepath.Join(dir, name), pattern)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		maps.Copy(paths, found)
	}
	return paths, nil
}

// searchPath is SearchFiles for a file or a directory.
func searchPath(files vfs.FS, path string, pattern *regexp.Regexp) (map[string]string, error) {
	info, err := files.Stat(path)
	if err != nil {
		return nil, err
	}
	if info.IsDir() {
		return SearchFiles(files, path, pattern)
	}

	file, err := files.OpenReadOnly(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	content, err := io.ReadAll(io.NewSectionReader(file, 0, math.MaxInt64))
	paths := map[string]string{}
	for _, match := range pattern.FindAllSubmatch(content, -1) {
		paths[string(match[1])] = path
	}
	return paths, err
}
