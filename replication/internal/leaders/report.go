package leaders

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// A report is one entry of a gossip message.
type report struct {
	group    transport.GroupID
	info     Info
	sequence uint64 // numbers the sender's reports on the group in this term
}

// allowed reports whether one node may send r to another. A node reports only on its own leadership
// (that it leads, or has stepped down) and echoes the receiver's claims. It never relays reports of
// third nodes, so any other name is a bug or an attack.
func (r report) allowed(from, to metadata.NodeID) bool {
	return r.info.Node == from || r.info.Node == to || r.info.Node == raftutil.NoLeader && len(r.info.InSync) == 0
}

// A gossip message is a sequence of reports, big-endian:
//
//	0   16  topic id
//	16   4  partition
//	20   4  node that leads, -1 for none
//	24   8  term
//	32   8  sequence of the sender's reports on the group in this term
//	40   2  n, number of in-sync nodes
//	42  4n  their ids
const (
	reportSize = 42
	// maxInSync bounds the in-sync set of a report.
	maxInSync = 1024
)

var errGossip = errors.New("malformed gossip message")

func encodeReports(reports []report) []byte {
	var b []byte
	for _, r := range reports {
		b = append(b, r.group.Topic[:]...)
		b = binary.BigEndian.AppendUint32(b, uint32(r.group.Partition))
		b = binary.BigEndian.AppendUint32(b, uint32(r.info.Node))
		b = binary.BigEndian.AppendUint64(b, uint64(r.info.Term))
		b = binary.BigEndian.AppendUint64(b, r.sequence)
		b = binary.BigEndian.AppendUint16(b, uint16(len(r.info.InSync)))
		for _, node := range r.info.InSync {
			b = binary.BigEndian.AppendUint32(b, uint32(node))
		}
	}
	return b
}

func decodeReports(b []byte) ([]report, error) {
	var reports []report
	for len(b) > 0 {
		if len(b) < reportSize {
			return nil, fmt.Errorf("%w: %d bytes left of a report", errGossip, len(b))
		}
		var r report
		copy(r.group.Topic[:], b)
		r.group.Partition = int32(binary.BigEndian.Uint32(b[16:]))
		r.info.Node = metadata.NodeID(int32(binary.BigEndian.Uint32(b[20:])))
		r.info.Term = segment.Term(binary.BigEndian.Uint64(b[24:]))
		r.sequence = binary.BigEndian.Uint64(b[32:])
		n := int(binary.BigEndian.Uint16(b[40:]))
		b = b[reportSize:]
		if n > maxInSync || len(b) < 4*n {
			return nil, fmt.Errorf("%w: %d in-sync nodes in %d bytes", errGossip, n, len(b))
		}
		for range n {
			r.info.InSync = append(r.info.InSync, metadata.NodeID(int32(binary.BigEndian.Uint32(b))))
			b = b[4:]
		}
		reports = append(reports, r)
	}
	return reports, nil
}
