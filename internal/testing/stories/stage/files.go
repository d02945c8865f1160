package stage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/millrace/millrace/segment/vfs"
)

// Children returns the sorted paths in a directory. A directory that does not exist has none.
func Children(files vfs.FS, dir string) []string {
	names, _ := files.List(dir)

	var paths []string
	for _, name := range names {
		paths = append(paths, path.Join(dir, name))
	}
	return paths
}

// ReplicaDirs returns the directories of all replicas in a data directory.
func ReplicaDirs(files vfs.FS, dataDir string) []string {
	var dirs []string
	for _, topic := range Children(files, path.Join(dataDir, "topics")) {
		dirs = append(dirs, Children(files, topic)...)
	}
	return dirs
}

// SegmentsIn returns the segments in a replica's directory, the oldest first.
func SegmentsIn(files vfs.FS, dir string) []string {
	var segments []string
	for _, name := range Children(files, dir) {
		if path.Ext(name) == ".log" {
			segments = append(segments, name)
		}
	}
	return segments
}

// SegmentsOf returns the segments that a data directory has of a partition.
func SegmentsOf(files vfs.FS, dataDir, topic string, partition int) []string {
	var segments []string
	for _, dir := range Children(files, path.Join(dataDir, "topics", topic)) {
		if strings.HasPrefix(path.Base(dir), fmt.Sprintf("%d-", partition)) {
			segments = append(segments, SegmentsIn(files, dir)...)
		}
	}
	return segments
}

// NewestSegment returns the files of the newest segment in a replica's directory. Their names begin with
// its base offset.
func NewestSegment(files vfs.FS, dir string) []string {
	segments := SegmentsIn(files, dir)
	if len(segments) == 0 {
		return nil
	}
	stem := strings.TrimSuffix(segments[len(segments)-1], "log")

	var paths []string
	for _, name := range Children(files, dir) {
		if strings.HasPrefix(name, stem) {
			paths = append(paths, name)
		}
	}
	return paths
}

// SizeOf returns the length of a file, or zero if the broker has just removed it.
func SizeOf(files vfs.FS, name string) int64 {
	info, err := files.Stat(name)
	if err != nil {
		return 0
	}
	return info.Size()
}

// ReadFile returns the content of a file, which a running broker may shorten meanwhile.
func ReadFile(files vfs.FS, name string) ([]byte, error) {
	file, err := files.OpenReadOnly(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	size, err := file.Size()
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.NewSectionReader(file, 0, size))
}

// FlipBit flips a bit after a percentage of a segment's frames, if it has any.
func FlipBit(files vfs.FS, name string, percent int) error {
	content, err := ReadFile(files, name)
	if err != nil {
		return err
	}

	// An open segment ends in zeros that are only reserved.
	at := len(bytes.TrimRight(content, "\x00")) * percent / 100
	if at == 0 {
		return nil
	}

	file, err := files.Open(name)
	if err != nil {
		return err
	}
	_, err = file.WriteAt([]byte{content[at] ^ 1}, int64(at))
	return errors.Join(err, file.Close())
}
