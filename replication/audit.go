package replication

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/votes"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// AuditFolder reads every byte of a data folder's node.json, votes and replicas, or of the folder
// of one replica, wherever that lies. It changes nothing and takes no lock: a broker may run (see
// log.Audit). The cluster's metadata is not read, so a replica whose whole folder is gone is not
// missed; nor is what lies in quarantine. progress is told how many replicas are left.
//
// What is wrong is among the findings. The error says that the folder cannot be listed, is neither
// of the two, or of another version (ErrFolderFormat); or it is that of the context.
func AuditFolder(ctx context.Context, fsys vfs.FS, dir string, progress func(left int)) (segment.Audit, error) {
	names, err := fsys.List(dir)
	if err != nil {
		return segment.Audit{}, err
	}
	if slices.ContainsFunc(names, func(name string) bool { _, ok := segment.ParseName(name); return ok }) {
		return auditReplica(ctx, fsys, dir)
	}
	formatted, err := checkFormat(fsys, dir)
	if err == nil && !formatted && !slices.Contains(names, "node.json") {
		err = fmt.Errorf("%s is neither the data folder of a broker nor the folder of a replica", dir)
	}
	if err != nil {
		return segment.Audit{}, err
	}
	found := segment.Audit{Files: 1}
	options, err := lastStop(fsys, dir)
	if err != nil {
		found.Failed(filepath.Join(dir, "node.json"), err)
	}
	var replicas []string
	for _, topic := range foldersIn(fsys, filepath.Join(dir, "topics"), &found) {
		replicas = append(replicas, foldersIn(fsys, topic, &found)...)
	}
	if len(replicas) > 0 || slices.Contains(names, "votes.log") {
		found.Add(votes.Audit(fsys, filepath.Join(dir, "votes.log")))
	}
	for n, replica := range replicas {
		progress(len(replicas) - n)
		options.Dir = replica
		one, _ := log.Audit(ctx, options) // or it was deleted meanwhile
		if ctx.Err() != nil {
			return segment.Audit{}, ctx.Err()
		}
		found.Add(one)
	}
	return found, nil
}

// auditReplica reads one replica, with what its data folder says if it is still in one.
func auditReplica(ctx context.Context, fsys vfs.FS, dir string) (segment.Audit, error) {
	data := filepath.Join(dir, "..", "..", "..")
	if _, err := checkFormat(fsys, data); errors.Is(err, ErrFolderFormat) {
		return segment.Audit{}, err
	}
	options, _ := lastStop(fsys, data)
	options.Dir = dir
	return log.Audit(ctx, options)
}

// lastStop says how the logs of a data folder were left. With an error it is: by a power cut.
func lastStop(fsys vfs.FS, dir string) (log.Options, error) {
	data, err := vfs.ReadFile(fsys, filepath.Join(dir, "node.json"), maxNodeFile)
	var node nodeFile
	if err == nil {
		node, err = decodeNodeFile(data)
	}
	return log.Options{FS: fsys, CleanStop: node.Clean, SameBoot: node.Boot != "" && node.Boot == bootID(fsys)}, err
}

// foldersIn are the paths of the folders in one, which need not exist.
func foldersIn(fsys vfs.FS, dir string, found *segment.Audit) (paths []string) {
	names, err := fsys.List(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		found.Failed(dir, err)
	}
	for _, name := range names {
		path := filepath.Join(dir, name)
		if info, err := fsys.Stat(path); err != nil || info.IsDir() { // who reads it tells the error
			paths = append(paths, path)
		}
	}
	return paths
}
