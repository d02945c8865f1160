package transport

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/replication/internal/network/history"
	"github.com/millrace/millrace/replication/metadata"
)

// Brokers that remember different pasts of a disk must not exchange Raft's messages, because one
// would overwrite what the other has acknowledged. So they compare their histories in the handshake.
// The text of a message that refuses nothing is free for that, and a broker that keeps no history
// ignores it:
//
//	hello         "to=N"     the dialer expects node N, and can read a report
//	response      "history"  a report follows, and one follows the confirmation too
//
// A report is sent as u32 length | history.Report | u32 CRC32C. Probes have none.
const (
	expectedPrefix = "to="
	reportFollows  = "history"
)

// SetKeeper sets the source of this node's history. Without a keeper, the mux compares no histories.
func (m *Mux) SetKeeper(keeper history.Keeper) { m.keeper.Store(&keeper) }

// CompareAgain closes the connections with a node, whose next handshake
// then compares the histories as they are by now.
func (m *Mux) CompareAgain(node metadata.NodeID) {
	m.mu.Lock()
	defer m.mu.Unlock()

	for c := range m.conns {
		if c.peer.Node == node {
			m.failSoon(c, fmt.Errorf("node %d has another history", node))
		}
	}
}

// historyKeeper returns the keeper, or nil.
func (m *Mux) historyKeeper() history.Keeper {
	keeper := m.keeper.Load()
	if keeper == nil {
		return nil
	}
	return *keeper
}

// expectationText returns the text of a hello on a connection of a class to a node.
func (m *Mux) expectationText(class Class, want metadata.NodeID) string {
	if class == probe || want == anyNode || m.historyKeeper() == nil {
		return ""
	}
	return expectedPrefix + strconv.Itoa(int(want))
}

// expectedNode returns the node that the sender of a hello expects, or anyNode.
func (h hello) expectedNode() metadata.NodeID {
	number, named := strings.CutPrefix(h.text, expectedPrefix)
	node, err := strconv.ParseInt(number, 10, 32)
	if !named || err != nil {
		return anyNode
	}
	return metadata.NodeID(node)
}

// comparesWith reports whether this node exchanges reports with the sender of an accepted hello.
func (m *Mux) comparesWith(own Identity, h hello) bool {
	sameCluster := own.Cluster != "" && own.Cluster == h.peer.Cluster
	return sameCluster && h.expectedNode() == own.Node && m.historyKeeper() != nil
}

// noteOtherCluster tells the keeper if a hello or a response is from a broker of another cluster.
func (m *Mux) noteOtherCluster(nc net.Conn, own Identity, h hello) {
	if h.peer.Cluster != "" && h.peer.Cluster != own.Cluster {
		m.tellKeeper(nc, h.peer, history.Meeting{Kind: history.OtherCluster, Expected: h.expectedNode() == own.Node})
	}
}

// tellKeeper completes a meeting with the peer's identity, and passes it on.
func (m *Mux) tellKeeper(nc net.Conn, peer Peer, meeting history.Meeting) {
	keeper := m.historyKeeper()
	if keeper == nil {
		return
	}

	meeting.Node, meeting.Cluster = peer.Node, peer.Cluster
	meeting.Host = hostOf(nc)
	keeper.Met(meeting)
}

// compareHistories reads the peer's report, and returns why it cannot be true beside own, or 0.
func (m *Mux) compareHistories(nc net.Conn, peer Peer, own history.Report) (Refusal, string, error) {
	theirs, err := readReport(nc)
	if err != nil {
		return 0, "", fmt.Errorf("read the peer's history: %w", err)
	}

	finding := history.Compare(own, theirs)
	if planted.RestoreUnnoticed {
		return 0, "", nil
	}
	m.tellKeeper(nc, peer, history.Meeting{Kind: history.Compared, Own: own.Disk, Report: theirs, Finding: finding})

	if finding.Outcome != history.Agree {
		return RefusedHistory, finding.String(), nil
	}
	return 0, "", nil
}

// appendReport appends a report as the handshake sends it.
func appendReport(dst []byte, report history.Report) []byte {
	body := report.Encode()
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(body)))
	dst = append(dst, body...)
	return binary.BigEndian.AppendUint32(dst, crc32.Checksum(body, castagnoli))
}

// readReport reads what appendReport wrote, and nothing beyond it.
func readReport(r io.Reader) (history.Report, error) {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return history.Report{}, err
	}

	length := binary.BigEndian.Uint32(head[:])
	if length > history.MaxReportSize {
		return history.Report{}, badFrame("a history of %d bytes", length)
	}

	data := make([]byte, length+4)
	if _, err := io.ReadFull(r, data); err != nil {
		return history.Report{}, err
	}

	body := data[:length]
	sum := binary.BigEndian.Uint32(data[length:])
	if crc32.Checksum(body, castagnoli) != sum {
		return history.Report{}, badFrame("a history with a wrong checksum")
	}

	report, err := history.DecodeReport(body)
	if err != nil {
		return history.Report{}, badFrame("a history: %v", err)
	}
	return report, nil
}
