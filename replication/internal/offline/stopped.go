package offline

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/metagroup"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// stoppedDir is the data folder of a broker that does not run, locked, and what can still be
// read of whose it is. The tools that change one begin with it.
type stoppedDir struct {
	own     *datadir.Node
	nodeErr error                 // why node.json says nothing
	store   datadir.StoreIdentity // whose metadata/ is; zero if that cannot be read
	view    *metadata.View        // nil if it cannot be read
}

// openStoppedDir changes nothing. It fails for what is no damage: a broker that runs, a newer
// format, a file that the user may not read.
func openStoppedDir(fsys vfs.FS, dir string) (stoppedDir, error) {
	names, err := fsys.List(dir)
	if err != nil {
		return stoppedDir{}, err
	}
	format, err := datadir.CheckFormat(fsys, dir)
	if err == nil && format == 0 && !slices.Contains(names, datadir.NodeFileName) && !slices.Contains(names, datadir.VotesName) {
		err = fmt.Errorf("%s is not the data folder of a broker", dir)
	}
	if err != nil {
		return stoppedDir{}, err
	}
	own, err := datadir.Lock(fsys, dir)
	if err != nil {
		return stoppedDir{}, err
	}
	s := stoppedDir{own: own}
	s.nodeErr = s.own.Reload()
	s.store, s.view, err = metagroup.StoredMetadata(fsys, dir)
	for _, err := range []error{s.nodeErr, err, s.own.CheckVotes()} {
		if errors.Is(err, segment.ErrNewerFormat) || errors.Is(err, metadata.ErrUnknownCommand) || errors.Is(err, fs.ErrPermission) {
			return stoppedDir{}, errors.Join(err, own.Close())
		}
	}
	return s, nil
}

// Close gives the folder free.
func (s *stoppedDir) Close() error { return s.own.Close() }

// unusedQuarantine names a folder in the quarantine that is not there yet.
func (s *stoppedDir) unusedQuarantine(what string) string {
	for n := 1; ; n++ {
		dir := filepath.Join(s.own.Path(datadir.QuarantineName), fmt.Sprintf("%s-%d", what, n))
		if _, err := s.own.FS().Stat(dir); err != nil { // who makes it tells any other error
			return dir
		}
	}
}

// keepCopy copies a file into a folder, which it makes, durably. One that is missing is no error,
// and blocks that the disk cannot read become zeros.
func keepCopy(fsys vfs.FS, path, dir string) error {
	if err := datadir.MakeDir(fsys, dir); err != nil {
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
