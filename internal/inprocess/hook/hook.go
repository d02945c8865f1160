// Package hook lets our own programs and tests replace the building blocks of a broker, which
// server.Config does not show to users:
//
//	var config server.Config
//	hook.Of(&config).FS = unsynced.OS()
package hook

import (
	"context"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment/vfs"
)

// Blocks are the building blocks that can be replaced. A zero value means the default.
type Blocks struct {
	// FS is the file system of the data directory. Default vfs.OS().
	FS vfs.FS
	// MetaStores opens the storage of the metadata group. Default: a file in the data directory.
	MetaStores replication.StoreFactory
	// OpenHost opens the replication layer, so that a simulator can change its configuration and
	// keep hold of it. The broker closes it. Default replication.Open.
	OpenHost func(context.Context, replication.Config) (*replication.Host, error)
	// Timings are Raft's timeouts and intervals.
	Timings replication.Timings
}

// Slot holds the Blocks of the server.Config that embeds it. It exports nothing, so Config gains no name.
type Slot struct{ blocks Blocks }

func (s *Slot) slot() *Slot { return s }

// Of returns the Blocks of a *server.Config, to be read or changed.
func Of(config interface{ slot() *Slot }) *Blocks { return &config.slot().blocks }

// With returns a copy of a server.Config that has these Blocks.
func With[C any, P interface {
	*C
	slot() *Slot
}](config C, blocks Blocks) C {
	*Of(P(&config)) = blocks
	return config
}
