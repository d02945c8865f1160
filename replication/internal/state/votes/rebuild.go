package votes

import (
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/state/witness"
	"github.com/millrace/millrace/segment/vfs"
)

// Voter describes a replica that has not voted in its current term.
type Voter struct {
	// Incarnation is the replica's.
	Incarnation uint64
	// Term is its current term.
	Term uint64
}

// Rebuild atomically and durably replaces a votes file that is not open. All votes are forgotten,
// so it is safe only for replicas that are alone in their groups.
func Rebuild(fsys vfs.FS, path string, voters map[transport.GroupID]Voter) error {
	seen, err := witness.Read(fsys, witnessOf(path))
	if err != nil {
		return err
	}
	groups := map[transport.GroupID]groupState{}
	for group, v := range voters {
		groups[group] = groupState{incarnation: v.Incarnation, term: v.Term}
	}
	data, _ := encodeFile(groups, seen)
	return vfs.WriteFile(fsys, path, data)
}
