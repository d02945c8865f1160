package datadir

import (
	"github.com/millrace/millrace/replication/metamodel"
	"github.com/millrace/millrace/segment/vfs"
)

func modelStores(fsys vfs.FS, dir string) (MetaStores, error) { return metamodel.Open(fsys, dir) }
