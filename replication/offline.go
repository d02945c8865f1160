package replication

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// stoppedFolder is the data folder of a broker that does not run, locked, and what can still be
// read of whose it is. The tools that change one begin with it.
type stoppedFolder struct {
	own     *Node
	nodeErr error          // why node.json says nothing
	store   storeIdentity  // whose metadata/ is; zero if that cannot be read
	view    *metadata.View // nil if it cannot be read
}

// openStoppedFolder changes nothing. It fails for what is no damage: a broker that runs, a newer
// format, a file that the user may not read.
func openStoppedFolder(fsys vfs.FS, dir string) (stoppedFolder, error) {
	names, err := fsys.List(dir)
	if err != nil {
		return stoppedFolder{}, err
	}
	format, err := checkFormat(fsys, dir)
	if err == nil && format == 0 && !slices.Contains(names, nodeName) && !slices.Contains(names, votesName) {
		err = fmt.Errorf("%s is not the data folder of a broker", dir)
	}
	if err != nil {
		return stoppedFolder{}, err
	}
	lock, err := lockFolder(fsys, dir)
	if err != nil {
		return stoppedFolder{}, err
	}
	s := stoppedFolder{own: &Node{fs: fsys, dir: dir, lock: lock}}
	s.nodeErr = s.own.readFile()
	s.store, s.view, err = storedMetadata(fsys, dir)
	for _, err := range []error{s.nodeErr, err, s.own.checkVotes()} {
		if errors.Is(err, segment.ErrNewerFormat) || errors.Is(err, metadata.ErrUnknownCommand) || errors.Is(err, fs.ErrPermission) {
			return stoppedFolder{}, errors.Join(err, lock.Close())
		}
	}
	return s, nil
}

// Close gives the folder free.
func (s *stoppedFolder) Close() error { return s.own.Close() }

// unusedQuarantine names a folder in the quarantine that is not there yet.
func (s *stoppedFolder) unusedQuarantine(what string) string {
	for n := 1; ; n++ {
		dir := filepath.Join(s.own.path(quarantineName), fmt.Sprintf("%s-%d", what, n))
		if _, err := s.own.fs.Stat(dir); err != nil { // who makes it tells any other error
			return dir
		}
	}
}

// keepCopy copies a file into a folder, which it makes, durably. One that is missing is no error,
// and blocks that the disk cannot read become zeros.
func keepCopy(fsys vfs.FS, path, dir string) error {
	if err := makeFolder(fsys, dir); err != nil {
		return err
	}
	file, err := segment.OpenRemains(fsys, path)
	if errors.Is(file.Lost, fs.ErrNotExist) {
		return nil
	}
	if err = cmp.Or(err, file.Lost); err != nil {
		return err
	}
	defer file.Close()
	return vfs.CopyFile(fsys, filepath.Join(dir, filepath.Base(path)), io.NewSectionReader(file, 0, file.Size))
}

// replicasOf are those that the metadata gives a node; none without a view.
func replicasOf(view *metadata.View, node metadata.NodeID) (all []assignment) {
	if view == nil {
		return nil
	}
	for topic := range view.Topics() {
		for i, p := range topic.Partitions {
			if replica, here := p.On(node); here {
				all = append(all, assignment{topic: topic, partition: int32(i), replica: replica})
			}
		}
	}
	return all
}

// only reports whether the partition has no other replica, nor one on its way in or out.
func (a assignment) only() bool { return len(a.topic.Partitions[a.partition].Members()) == 1 }

// name is TOPIC/PARTITION.
func (a assignment) name() string { return fmt.Sprintf("%s/%d", a.topic.Name, a.partition) }
