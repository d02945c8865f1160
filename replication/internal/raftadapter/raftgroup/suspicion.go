package raftgroup

import (
	"encoding/binary"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/segment"
)

// Suspicion names a group whose leader a node considers dead. Peers are asked about it before any
// replica campaigns (MethodSuspect, docs/internals/failover.md#failure-detection). That replaces
// the pre-vote, which a forced election skips.
type Suspicion struct {
	// Group is the group.
	Group transport.GroupID
	// Leader is the replica that leads it, as far as the sender knows.
	Leader raft.ServerID
}

// Agreement is a voter's response to a Suspicion that it shares. A non-voter, or a replica that
// disagrees, sends none.
type Agreement struct {
	// Group is the group.
	Group transport.GroupID
	// Replica is the one that agrees.
	Replica raft.ServerID
	// LastTerm and LastIndex are the last entry of its log: the longest is the one
	// that should campaign.
	LastTerm segment.Term
	// LastIndex is the index of that entry.
	LastIndex segment.Index
}

// MaxSuspicions bounds the groups of one message.
const MaxSuspicions = 4096

// The minimum encoded sizes of a suspicion and an agreement.
const (
	suspicionSize = 16 + 4 + 1
	agreementSize = 16 + 4 + 1 + 2*8
)

// EncodeSuspicions encodes at most MaxSuspicions suspicions.
func EncodeSuspicions(suspicions []Suspicion) []byte {
	b := binary.BigEndian.AppendUint32([]byte{wireVersion}, uint32(len(suspicions)))
	for _, s := range suspicions {
		b = appendID(appendGroup(b, s.Group), s.Leader)
	}
	return b
}

// DecodeSuspicions returns the inverse of EncodeSuspicions. Errors wrap ErrMalformed.
func DecodeSuspicions(b []byte) ([]Suspicion, error) {
	r := &wireReader{rest: b}
	r.version()
	suspicions := make([]Suspicion, r.count(suspicionSize, MaxSuspicions))
	for i := range suspicions {
		suspicions[i].Group, suspicions[i].Leader = r.group(), r.id()
	}
	return suspicions, r.end()
}

// EncodeAgreements encodes at most MaxSuspicions agreements.
func EncodeAgreements(agreements []Agreement) []byte {
	b := binary.BigEndian.AppendUint32([]byte{wireVersion}, uint32(len(agreements)))
	for _, a := range agreements {
		b = appendID(appendGroup(b, a.Group), a.Replica)
		b = appendUint64s(b, uint64(a.LastTerm), uint64(a.LastIndex))
	}
	return b
}

// DecodeAgreements returns the inverse of EncodeAgreements. Errors wrap ErrMalformed.
func DecodeAgreements(b []byte) ([]Agreement, error) {
	r := &wireReader{rest: b}
	r.version()
	agreements := make([]Agreement, r.count(agreementSize, MaxSuspicions))
	for i := range agreements {
		a := &agreements[i]
		a.Group, a.Replica = r.group(), r.id()
		a.LastTerm, a.LastIndex = segment.Term(r.term()), segment.Index(r.index())
	}
	return agreements, r.end()
}
