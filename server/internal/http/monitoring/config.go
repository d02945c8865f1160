package monitoring

import (
	"context"
	"crypto/tls"
	"iter"
	"log/slog"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/share"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/auth/audit"
	"github.com/millrace/millrace/server/internal/auth/certs"
	"github.com/millrace/millrace/server/internal/auth/login"
	"github.com/millrace/millrace/server/internal/groups"
	"github.com/millrace/millrace/server/internal/lag"
	"github.com/millrace/millrace/server/internal/metrics"
	"github.com/millrace/millrace/server/internal/network"
	"github.com/millrace/millrace/server/internal/readers"
	"github.com/millrace/millrace/server/internal/registry"
	"github.com/millrace/millrace/server/internal/scheduler"
	"github.com/millrace/millrace/server/internal/transactions"
)

// Config is what a Server reads. All of it is called concurrently.
type Config struct {
	// Version is the program's version.
	Version string
	Logger  *slog.Logger
	// MaxConnections bounds the open HTTP connections.
	MaxConnections int
	// MaxNames is the value of MaxNamesKey.
	MaxNames int
	// TLS returns the configuration for one handshake. It is nil for plain HTTP.
	TLS func() *tls.Config
	// Access says who may use the routes; nil for a broker that has no users.
	Access *Access
	// Routes are further handlers, by their patterns. Console says that / leads browsers to /ui/.
	Routes  map[string]http.Handler
	Console bool

	// Ready is closed when the broker can serve, and Stopping when it begins to stop.
	Ready, Stopping <-chan struct{}
	// RestartReason says why only a restart can help the broker, or returns ""; may be nil.
	RestartReason func() string
	// BelowFloor says why the cluster's level keeps the broker from serving, or returns ""; may be nil.
	BelowFloor func() string

	Cluster Cluster
	Storage Storage
	Groups  Groups
	// ShareGroups is [share.Handler.Groups].
	ShareGroups func() []groups.Summary
	// Standings is [share.Handler.Standings].
	Standings func(ctx context.Context, ids []string) ([]share.Standing, map[string]*apierror.Error)
	// Transactions describes the transactional ids that are coordinated here.
	Transactions func() transactions.Stats
	// Limits returns how much is used of the limits that all clients share.
	Limits func() []tags.Limit
	// Warnings returns this broker's part of the list of problems; may be nil.
	Warnings func() []tags.Warning
	// Conditions returns the state of each broker; may be nil.
	Conditions func() []tags.Condition
	// Margin says which further failure the cluster survives; may be nil.
	Margin func() tags.Margin
	// Throttled yields the sum of the throttle times of each kind of client quota.
	Throttled iter.Seq2[string, time.Duration]
	// Audit is nil if the audit is off.
	Audit *audit.Log
	// OnScrape is called whenever the metrics are read; may be nil.
	OnScrape func()
	// Archive returns nil without an archive; may be nil.
	Archive func() *tags.ArchiveStatus
	// Schemas may be nil.
	Schemas func() registry.Stats
	// KeyedMemory returns the bytes of the key indexes, and their limit.
	KeyedMemory func() (used, limit int64)
	// Producers describes the memory in which the replicas remember producers.
	Producers func() log.ProducerUsage
	// Schedules describes the partitions of schedules that this broker leads.
	Schedules func() []scheduler.Status
	// ReaderWaits returns the groups for which retention waits, with deadlines by the clock Now; may be nil.
	ReaderWaits func() []readers.Wait
	Now         func() time.Time
	// Denials counts what the authorizer has denied.
	Denials func() acl.Counts
	Meters  *metrics.Meters
	// Listeners are the listeners for Kafka clients, by the value of their label.
	Listeners map[string]Listener
	// Certificates are all sets of TLS files that the broker has loaded.
	Certificates []*certs.Store
	// Links describes the connections with other brokers.
	Links func() replication.LinkReport
	// Logins counts the logins by their outcome; nil for none.
	Logins func() map[login.Series]int64
	// RequestMemory returns the bytes that requests and responses hold now.
	RequestMemory func() int64
	// MinInSync returns the min.insync.replicas in force for a partition of a topic that needs so
	// many replicas.
	MinInSync func(t *metadata.Topic, needed int) int
}

// MaxNamesKey is the setting that bounds the topics, and the groups, with series of their own.
const MaxNamesKey = "millrace.metrics.max.names"

// Cluster is the cluster as this broker sees it. Its methods must not block.
type Cluster interface {
	// Node returns this broker's id.
	Node() metadata.NodeID
	View() *metadata.View
	// Controller returns the leader of the metadata group, if one is known.
	Controller() (metadata.NodeID, bool)
	// Quorum asks the leader of the metadata group about its members.
	Quorum(ctx context.Context) (replication.Quorum, error)
	// Alive reports whether this broker reaches another.
	Alive(metadata.NodeID) bool
	// LowOnSpace reports whether a broker rejects records for lack of disk space.
	LowOnSpace(metadata.NodeID) bool
	// Leader returns the leader of a partition, if one is known.
	Leader(topic segment.TopicID, partition int32) (replication.LeaderInfo, bool)
}

// Storage is the part of [replication.Host] that describes this broker's replicas and disks.
// HungDisks must not block; the others may, for as long as a disk hangs.
type Storage interface {
	HungDisks() []replication.HungDisk
	Holdings() replication.Holdings
	Healing() replication.Healing
	TornTails() int64
	DiskSpace() replication.DiskSpace
	lag.Leaders
}

// Groups is the part of [groups.Coordinator] that describes the groups coordinated here.
type Groups interface {
	Summaries() []groups.Summary
	UnconfirmedOffsets(group string) []groups.CommittedOffset
	UnconfirmedAssignment(group string) kmsg.Assignment
}

// Listener is the part of [network.Listener] that describes client connections.
type Listener interface {
	Connections() int
	Stats() network.Stats
}

// alive reports whether a broker serves clients, as far as this one knows. This one does.
func alive(c Cluster, node metadata.NodeID) bool { return node == c.Node() || c.Alive(node) }

// controllerID returns the controller if it is alive, and otherwise -1, as DescribeCluster does.
func controllerID(c Cluster) int32 {
	if leader, ok := c.Controller(); ok && alive(c, leader) {
		return int32(leader)
	}
	return -1
}
