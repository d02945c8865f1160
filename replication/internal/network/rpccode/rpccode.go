// Package rpccode lists the error codes with which a broker rejects another broker's request:
//
//	request.ReplyError(&transport.RemoteError{Code: rpccode.NotLeader, Message: err.Error()})
//
// The codes travel between brokers of different versions, so a number never changes its meaning.
// Package transport has the codes of the connection itself, package seeding those of a snapshot
// transfer (FirstHostCode + 32 and + 33).
package rpccode

import "github.com/millrace/millrace/replication/internal/network/transport"

// Codes of the metadata group.
const (
	// NotMetadataLeader means that nothing was done, and the sender should ask the leader.
	NotMetadataLeader = transport.FirstMetaCode
	// NoMetadataQuorum means that nothing was done, and there is no leader to ask.
	NoMetadataQuorum = transport.FirstMetaCode + 1
	// MetadataOutcomeUnknown means that the change may have been committed. The sender retries it.
	MetadataOutcomeUnknown = transport.FirstMetaCode + 2
)

// Codes of partitions.
const (
	// NotLeader rejects a leadership transfer that was sent to a follower.
	NotLeader = transport.FirstHostCode
	// NotInSync rejects a leadership transfer to a replica that is not in sync.
	NotInSync = transport.FirstHostCode + 1
	// NoSuccessor rejects a leadership transfer because no follower holds the leader's last entry.
	NoSuccessor = transport.FirstHostCode + 2
	// UnknownBroker rejects a failure detector's request from a node that is not in the cluster.
	UnknownBroker = transport.FirstHostCode + 3
	// Stopping rejects a leadership transfer to a broker that is shutting down.
	Stopping = transport.FirstHostCode + 4
	// Corrupt rejects a request to verify a replica that is known to be corrupt.
	Corrupt = transport.FirstHostCode + 40
)
