package replica

import (
	"errors"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/segment"
)

// frames lets the transport read a partition's stored frames, which raft itself never carries.
type frames struct{ log *log.Log }

var _ raftgroup.Source = frames{}

// ReadEntryParts implements raftgroup.Source.
func (f frames) ReadEntryParts(first segment.Index, count, maxBytes int) ([][]byte, []raftgroup.EntryHeader, error) {
	parts, infos, err := f.log.ReadEntryParts(first, count, maxBytes)
	if errors.Is(err, log.ErrNotFound) && first <= f.log.ReplayBase() {
		return nil, nil, raftgroup.ErrTrimmed
	}
	if err != nil {
		return nil, nil, err
	}
	headers := make([]raftgroup.EntryHeader, len(infos))
	for i, info := range infos {
		headers[i] = raftgroup.EntryHeader{Index: info.Index, Term: info.Term, Kind: info.Kind, Size: info.Size}
	}
	return parts, headers, nil
}
