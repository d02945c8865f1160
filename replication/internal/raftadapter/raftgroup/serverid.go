package raftgroup

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/metadata"
)

// ErrServerID is returned by ParseServerID for text that ServerID did not make.
var ErrServerID = errors.New("transport: server id is not NODE/INCARNATION")

// maxServerID bounds the text of a server ID on the wire: ten digits, a slash and sixteen
// hexadecimal digits, and some room.
const maxServerID = 64

// ServerID returns a replica's raft ServerID, which is also its ServerAddress: "node/incarnation",
// as in "3/00c0ffee00c0ffee". A replica that lost its disk has a new incarnation and is thus
// another server, so it can neither vote nor acknowledge as its former self
// (docs/internals/repair.md#replica-identity). Network addresses are stored only in the metadata;
// the mux finds a node by its number.
func ServerID(node metadata.NodeID, incarnation uint64) raft.ServerID {
	// Without fmt, since periodic scans call this for every replica.
	id := append(strconv.AppendInt(make([]byte, 0, 32), int64(node), 10), '/')
	return raft.ServerID(hex.AppendEncode(id, binary.BigEndian.AppendUint64(make([]byte, 0, 8), incarnation)))
}

// ParseServerID reads what ServerID wrote.
func ParseServerID(id raft.ServerID) (node metadata.NodeID, incarnation uint64, err error) {
	number, digits, ok := strings.Cut(string(id), "/")
	n, nodeErr := strconv.ParseInt(number, 10, 32)
	incarnation, hexErr := strconv.ParseUint(digits, 16, 64)
	node = metadata.NodeID(n)
	// Accept only the text that ServerID would produce, without formatting it: this runs for each
	// message.
	canonical := len(digits) == 16 && !strings.ContainsAny(digits, "ABCDEF") &&
		(number == "0" || number != "" && number[0] >= '1' && number[0] <= '9')
	if !ok || nodeErr != nil || hexErr != nil || !canonical {
		return 0, 0, fmt.Errorf("%w: %q", ErrServerID, string(id))
	}
	return node, incarnation, nil
}
