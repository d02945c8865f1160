package process

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/millrace/millrace/internal/testing/machines"
	"github.com/millrace/millrace/internal/testing/stories/stage"
	"github.com/millrace/millrace/internal/testing/stories/story"
	"github.com/millrace/millrace/segment/vfs"
)

// A folder is a broker's data directory, and the place of its copy, which is on no broker's disk.
type folder struct {
	path, copy string
}

// Wipe gives a stopped broker an empty data directory.
func (s *Stage) Wipe(id int) error {
	return s.on(id, func(m *machine) error {
		return m.disk.during(stage.Disk{}, m.folder.wipe)
	})
}

// CopyFolder copies the data directory, also of a broker that runs.
func (s *Stage) CopyFolder(id int) error {
	return s.on(id, func(m *machine) error {
		err := os.RemoveAll(m.folder.copy)
		if err != nil {
			return err
		}

		return despiteRemovals(func() error { return copyOnto(m.folder.path, m.folder.copy) })
	})
}

// MoveFolder copies a stopped broker's data directory onto its earlier copy, and gives it the result.
func (s *Stage) MoveFolder(id int) error {
	return s.on(id, func(m *machine) error {
		return m.disk.during(stage.Disk{}, m.folder.move)
	})
}

// RestoreFolder replaces a stopped broker's data directory by its copy.
func (s *Stage) RestoreFolder(id int) error {
	return s.on(id, func(m *machine) error {
		return errors.Join(m.folder.wipe(), copyOnto(m.folder.copy, m.folder.path))
	})
}

// MountCopy mounts the copy in the mount namespace of a running broker, which has one of its own.
func (s *Stage) MountCopy(id int) error {
	if s.isOnLoopback() {
		return errOnLoopback
	}

	return s.on(id, func(m *machine) error {
		err := copyOnto(m.folder.copy, m.folder.beforeMount())
		if err != nil {
			return err
		}

		pid := strconv.Itoa(s.cluster.Pid(m.number))
		return machines.Execute("", "nsenter", "--target", pid, "--mount", "mount", "--bind", m.folder.copy, m.folder.path)
	})
}

// CheckCopy returns an error if the copy has changed since it was mounted.
func (s *Stage) CheckCopy(id int) error {
	return s.on(id, func(m *machine) error {
		return machines.Execute("", "diff", "--recursive", "--brief", m.folder.beforeMount(), m.folder.copy)
	})
}

// beforeMount returns where the copy is kept as it was before MountCopy.
func (f folder) beforeMount() string { return f.copy + ".before" }

// SetRootOwned gives a part of the data directory to root, or all of it back to the broker.
func (s *Stage) SetRootOwned(id int, part story.Part) error {
	if s.isOnLoopback() {
		return errOnLoopback
	}

	return s.on(id, func(m *machine) error {
		if part == "" {
			return m.disk.atFullSpeed(m.folder.giveBack)
		}
		return m.disk.atFullSpeed(func() error { return m.folder.giveToRoot(part) })
	})
}

// Corrupt flips a bit in the middle of a replica's largest segment, if that has any bytes.
func (s *Stage) Corrupt(id int, topic string, partition int) error {
	return s.on(id, func(m *machine) error {
		var largest string
		var most int64
		for _, file := range stage.SegmentsOf(vfs.OS(), m.folder.path, topic, partition) {
			size := stage.SizeOf(vfs.OS(), file)
			if size > most {
				largest, most = file, size
			}
		}

		if largest == "" {
			return nil
		}
		return m.disk.atFullSpeed(func() error { return stage.FlipBit(vfs.OS(), largest, 50) })
	})
}

// Files returns this machine's file system, in which all disks are mounted.
func (s *Stage) Files(int) vfs.FS { return vfs.OS() }

// find returns the sorted paths that match the parts of a pattern.
func find(parts ...string) []string {
	paths, _ := filepath.Glob(filepath.Join(parts...)) // Only a malformed pattern is an error.
	return paths
}

func (f folder) wipe() error {
	var errs []error
	for _, path := range find(f.path, "*") {
		errs = append(errs, os.RemoveAll(path))
	}
	return errors.Join(errs...)
}

func (f folder) move() error {
	err := copyOnto(f.path, f.copy)
	if err != nil {
		return err
	}

	err = os.RemoveAll(f.path)
	if err != nil {
		return err
	}

	err = copyOnto(f.copy, f.path)
	return errors.Join(err, os.RemoveAll(f.copy))
}

// copyOnto copies a directory with its owners and times. It deletes nothing at the target.
func copyOnto(source, target string) error {
	return machines.Execute("", "cp", "--archive", "--no-target-directory", source, target)
}

// despiteRemovals runs a command again that has failed, as a person would. A command that walks the
// directory of a running broker fails if the broker removes a file just then.
func despiteRemovals(command func() error) (err error) {
	const attempts = 5
	for range attempts {
		err = command()
		if err == nil {
			return nil
		}
	}
	return err
}

func (f folder) giveBack() error {
	owner := fmt.Sprintf("%d:%d", nobody, nobody)
	return despiteRemovals(func() error { return machines.Execute("", "chown", "--recursive", owner, f.path) })
}

// giveToRoot leaves a part as a broker would that has run as root: with its modes, and another owner.
func (f folder) giveToRoot(part story.Part) error {
	paths := f.pathsOf(part)
	if len(paths) == 0 {
		return nil
	}
	return machines.Execute("", slices.Concat([]string{"chown", "--recursive", "0:0"}, paths)...)
}

func (f folder) pathsOf(part story.Part) []string {
	replicas := stage.ReplicaDirs(vfs.OS(), f.path)

	switch part {
	case story.Replicas:
		return replicas
	case story.Segments:
		var files []string
		for _, replica := range replicas {
			files = append(files, stage.NewestSegment(vfs.OS(), replica)...)
		}
		return files
	default:
		return find(f.path, "*")
	}
}
