package replication

import (
	"github.com/millrace/millrace/replication/internal/identity/claim"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/metagroup"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/partition/replicaset"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
	"github.com/millrace/millrace/replication/internal/repair/offline"
	"github.com/millrace/millrace/replication/internal/repair/recovery"
)

// Errors of a proposal. What a client may do next depends only on which one it is.
var (
	ErrNotLeader      = replica.ErrNotLeader      // the batch was not appended and never will be
	ErrUnknownOutcome = replica.ErrUnknownOutcome // the batch may or may not be committed
	ErrFenced         = replica.ErrFenced         // the batch was not appended, since the topic is being deleted
	ErrClosed         = raftutil.ErrClosed        // the partition closed before the append
)

// Errors of a leadership transfer.
var (
	ErrNotInSync   = replica.ErrNotInSync   // the target is down or lags
	ErrNoSuccessor = replica.ErrNoSuccessor // no follower holds the last entry
)

// Errors of the metadata group.
var (
	ErrMetadataUnavailable = metagroup.ErrMetadataUnavailable // no leader responded in time
	ErrControllerResigned  = metagroup.ErrControllerResigned  // the leader's disk hangs
)

// Errors of opening a data directory. Their text says what to do.
var (
	ErrFolderFormat  = datadir.ErrFormat    // written by a newer version, or not ours
	ErrFolderInUse   = datadir.ErrInUse     // locked by another process
	ErrFolderOfOther = datadir.ErrOtherNode // belongs to another node id
	ErrNodeFile      = datadir.ErrNodeFile  // node.json is missing or corrupt
	ErrOwnFile       = datadir.ErrOwnFile   // the node may have forgotten its votes
)

// ErrFolderOfOtherCluster means that a data directory is not of Config.ExpectCluster.
var ErrFolderOfOtherCluster = datadir.ErrOtherCluster

// ErrKeptOut is why a node stops when it finds that it is not the broker that its cluster knows.
var ErrKeptOut = claim.ErrKeptOut

// ErrFolderChanged is why a node stops when a volume is mounted over its data directory or
// unmounted, or when the directory is moved or removed.
var ErrFolderChanged = datadir.ErrChanged

// Errors that keep a replica out of its group.
var (
	ErrLostReplica    = replicaset.ErrLostReplica  // its directory or vote record is missing
	ErrBeingRecovered = recovery.ErrBeingRecovered // a forced recovery has stopped it
)

// Errors of the forced recovery of a partition.
var (
	ErrHasLeader     = recovery.ErrHasLeader     // no recovery is needed
	ErrMayRun        = recovery.ErrMayRun        // replicas that were not given up may still run
	ErrNotGone       = recovery.ErrNotGone       // a broker that was given up responds
	ErrNoSurvivor    = recovery.ErrNoSurvivor    // no replica has a usable log
	ErrRecoveryWaits = recovery.ErrRecoveryWaits // the recovery has begun but not ended
	ErrNoMetadata    = recovery.ErrNoMetadata    // the metadata group has no quorum
)

// Errors of the tools for stopped brokers. Nothing was changed.
var (
	ErrNoMember  = metagroup.ErrNoMember // the directory holds no usable metadata
	ErrNotHere   = offline.ErrNotHere    // the directory has no such replica
	ErrWhichNode = offline.ErrWhichNode  // the directory's node id is unknown
)
