package leaders

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/metadata"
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
	return r.info.Node == from || r.info.Node == to || r.info.Node == raftutil.NoLeader && len(r.info.InSync)+len(r.info.Voters) == 0
}

// A gossip message is a sequence of reports, big-endian:
//
//	0   16  topic id
//	16   4  partition
//	20   4  node that leads, -1 for none
//	24   8  term
//	32   8  sequence of the sender's reports on the group in this term
//	40   2  n, number of in-sync nodes, plus votersFollow if they do
//	42  4n  their ids
//	     2  m, number of voters, at least 1
//	    4m  their ids
const (
	reportSize = 42
	// maxInSync bounds the in-sync set of a report, and its voters.
	maxInSync = 1024
	// votersFollow marks a report that names the voters.
	votersFollow = 1 << 15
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
		if len(r.info.Voters) == 0 {
			b = appendNodes(b, r.info.InSync, 0)
			continue
		}

		b = appendNodes(b, r.info.InSync, votersFollow)
		b = appendNodes(b, r.info.Voters, 0)
	}
	return b
}

// appendNodes appends the number of nodes, with the flags set in it, and then their ids.
func appendNodes(b []byte, nodes []metadata.NodeID, flags uint16) []byte {
	b = binary.BigEndian.AppendUint16(b, uint16(len(nodes))|flags)
	for _, node := range nodes {
		b = binary.BigEndian.AppendUint32(b, uint32(node))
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
		count := binary.BigEndian.Uint16(b[40:])

		var err error
		r.info.InSync, b, err = cutNodes(b[reportSize:], int(count&^votersFollow))
		if err != nil {
			return nil, err
		}

		if count&votersFollow != 0 {
			r.info.Voters, b, err = cutVoters(b)
			if err != nil {
				return nil, err
			}
		}
		reports = append(reports, r)
	}
	return reports, nil
}

// cutVoters decodes the voters at the start of b, and returns what follows them.
func cutVoters(b []byte) (voters []metadata.NodeID, rest []byte, err error) {
	if len(b) < 2 || binary.BigEndian.Uint16(b) == 0 {
		return nil, nil, fmt.Errorf("%w: a report lacks the voters that it announces", errGossip)
	}
	return cutNodes(b[2:], int(binary.BigEndian.Uint16(b)))
}

// cutNodes decodes n ids at the start of b, and returns what follows them.
func cutNodes(b []byte, n int) (nodes []metadata.NodeID, rest []byte, err error) {
	if n > maxInSync || len(b) < 4*n {
		return nil, nil, fmt.Errorf("%w: %d nodes in %d bytes", errGossip, n, len(b))
	}

	for range n {
		nodes = append(nodes, metadata.NodeID(int32(binary.BigEndian.Uint32(b))))
		b = b[4:]
	}
	return nodes, b, nil
}
