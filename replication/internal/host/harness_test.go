package host

import (
	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/votes"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

var (
	_ vfs.FS           = (*crashfs.FS)(nil)
	_ raft.StableStore = (*votes.Store)(nil)
)
