package metagroup

import (
	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/metamodel"
	"github.com/millrace/millrace/segment/vfs"
)

func modelStores(fsys vfs.FS, dir string) (datadir.MetaStores, error) {
	return metamodel.Open(fsys, dir)
}
