package raftutil

import (
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// GroupSize is the size of an encoded group id: topic id (16), big-endian partition (4).
const GroupSize = 20

// EncodeGroup encodes a request that names a group.
func EncodeGroup(group transport.GroupID) []byte {
	return binary.BigEndian.AppendUint32(append(make([]byte, 0, GroupSize), group.Topic[:]...), uint32(group.Partition))
}

// DecodeGroup decodes what EncodeGroup returned.
func DecodeGroup(b []byte) (group transport.GroupID, err error) {
	if len(b) != GroupSize {
		return group, fmt.Errorf("a request for the size of a log of %d bytes, not %d", len(b), GroupSize)
	}
	copy(group.Topic[:], b)
	group.Partition = int32(binary.BigEndian.Uint32(b[16:]))
	return group, nil
}

// groupAndNodeSize is the size of a request that names a group and a node, big-endian:
//
//	0   16  topic id
//	16   4  partition
//	20   4  node
const groupAndNodeSize = 24

// EncodeGroupAndNode encodes a request that names a group and a node.
func EncodeGroupAndNode(group transport.GroupID, to metadata.NodeID) []byte {
	b := append(make([]byte, 0, groupAndNodeSize), group.Topic[:]...)
	b = binary.BigEndian.AppendUint32(b, uint32(group.Partition))
	return binary.BigEndian.AppendUint32(b, uint32(to))
}

// DecodeGroupAndNode decodes what EncodeGroupAndNode returned.
func DecodeGroupAndNode(b []byte) (group transport.GroupID, to metadata.NodeID, err error) {
	if len(b) != groupAndNodeSize {
		return group, 0, fmt.Errorf("a request to hand over of %d bytes, not %d", len(b), groupAndNodeSize)
	}
	copy(group.Topic[:], b)
	group.Partition = int32(binary.BigEndian.Uint32(b[16:]))
	return group, metadata.NodeID(int32(binary.BigEndian.Uint32(b[20:]))), nil
}

// PutGroup appends a group id to e: topic id (16), partition (4).
func PutGroup(e *segment.Encoder, group transport.GroupID) {
	e.Raw(group.Topic[:])
	e.Uint32(uint32(group.Partition))
}

// TakeGroup reads what PutGroup wrote.
func TakeGroup(d *segment.Decoder) (group transport.GroupID) {
	d.Raw(group.Topic[:])
	group.Partition = int32(d.Uint32())
	return group
}
