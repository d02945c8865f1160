package api

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/admission"
	"github.com/millrace/millrace/server/internal/api/fetch"
	"github.com/millrace/millrace/server/internal/api/produce"
	"github.com/millrace/millrace/server/internal/api/share"
	"github.com/millrace/millrace/server/internal/archiver"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/auth/audit"
	"github.com/millrace/millrace/server/internal/auth/quota"
	"github.com/millrace/millrace/server/internal/auth/users"
	"github.com/millrace/millrace/server/internal/clients"
	"github.com/millrace/millrace/server/internal/groups"
	"github.com/millrace/millrace/server/internal/keyindex"
	"github.com/millrace/millrace/server/internal/logging"
	"github.com/millrace/millrace/server/internal/nearest"
	"github.com/millrace/millrace/server/internal/network"
	"github.com/millrace/millrace/server/internal/queue/sharepartition"
	"github.com/millrace/millrace/server/internal/registry"
	"github.com/millrace/millrace/server/internal/routing"
	"github.com/millrace/millrace/server/internal/topics"
	"github.com/millrace/millrace/server/internal/transactions"
	"github.com/millrace/millrace/server/internal/txnrpc"
)

// Cluster is the replication layer. Each group of handlers gets only its own part of it.
type Cluster interface {
	routing.Cluster
	txnrpc.Cluster
	Metadata
	Leadership
	Storage
	// Quorum returns the state of the metadata group, as its leader reports it.
	Quorum(ctx context.Context) (replication.Quorum, error)
}

// Meter counts requests and records.
type Meter interface {
	produce.Meter
	fetch.Meter
	// Responded counts a request with the first error code of its response, or as having closed its
	// connection.
	Responded(key, code int16, took time.Duration, closed bool)
	// Prune drops the counters of topics that are not in the latest view.
	Prune(latest func() *metadata.View)
}

// Deps is what a Dispatcher needs. All fields are required.
type Deps struct {
	Cluster Cluster
	Router  *routing.Router
	Configs *configs.Live
	Memory  *admission.Memory
	Meter   Meter
	Logger  *slog.Logger
	Keys    *keyindex.Set
	Clock   replication.Clock
	// Startup is what DescribeConfigs and DescribeLogDirs report. DataDir must be absolute.
	Startup configs.Startup
	// Switches returns the security switches in force on this broker: the strictest of the metadata,
	// the data directory and -c. It neither locks nor allocates.
	Switches func() metadata.Switches
	// CheckLinks returns why the cluster cannot require TLS between brokers yet, or nil.
	CheckLinks func(context.Context) error
	// Producers describes the memory in which the replicas remember producers; may be nil.
	Producers func() log.ProducerUsage
	// Erasures is needed only for the calls about erasures.
	Erasures Erasures
	// Archive may be nil.
	Archive *archiver.Admin
	// RPCTLSOptional is set if the broker was started with --rpc-tls=optional.
	RPCTLSOptional bool
	// RPCOpen is set if anybody can join as a broker, unless the cluster requires TLS.
	RPCOpen bool
	// BootstrapUser is the content of --bootstrap-user-file; may be nil.
	BootstrapUser *users.Bootstrap
	// Process returns the broker's part of its status. It must not touch the disk.
	Process func() Process
	// Stopping is done once the broker begins to stop. It ends the waits that would delay that, such
	// as that of a member for a rebalance.
	Stopping context.Context
	// Draining is done once the broker has transferred its leaderships, and only finishes the
	// requests in flight. It ends long polls.
	Draining context.Context
}

// Dispatcher passes each request through the chain to the handler of its API.
type Dispatcher struct {
	table        table
	chain        chain
	clock        replication.Clock
	accepted     atomic.Uint64 // client connections so far
	groups       *groupHandlers
	transactions *transactionHandlers
	share        *share.Handler
	nearest      *nearest.Selector
	deletions    *deletionWatcher
	authorizer   *acl.Authorizer
	audit        *audit.Log // nil if it is off
	meta         *metadataClient
	quotas       *quota.Manager
	users        *users.Service
	status       *statusReporter
	registry     *registry.Registry
	erasures     *erasureHandler
	clients      *clients.Table
	refusals     *refusalLog
	reporting    sync.Mutex // held while a list of clients is built
}

// New returns a Dispatcher, whose coordinators lead nothing until Run.
func New(deps Deps) *Dispatcher {
	d, _ := newDispatcher(deps)
	return d
}

// handlers holds the groups of handlers while the table is built.
type handlers struct {
	produce      produceHandler
	fetch        fetchHandler
	share        shareHandlers
	markers      markerHandler
	acls         aclHandlers
	logs         *logHandlers
	metadata     *metadataHandlers
	groups       *groupHandlers
	topics       *topicHandlers
	partitions   *partitionHandlers
	configs      *configHandlers
	cluster      *clusterHandlers
	logDirs      *logDirHandler
	transactions *transactionHandlers
	users        *userHandlers
	versions     *versionsHandler
	quotas       *quotaHandlers
}

func newDispatcher(deps Deps) (*Dispatcher, handlers) {
	d := &Dispatcher{chain: newChain(deps.Meter), clock: deps.Clock}
	router, live, logger := deps.Router, deps.Configs, deps.Logger
	meta := &metadataClient{Metadata: deps.Cluster, stopping: deps.Stopping}
	d.quotas = quota.New(meta.View, logger)
	d.clients = clients.NewTable(live.Static().Budgets().ClientList)
	d.clients.OldestKeys = func(topic string) []*clients.KeySample { return sampleOldestKeys(router, topic) }
	d.refusals = newRefusalLog(logger)
	rpc := txnrpc.New(deps.Cluster, logger)
	creator := topics.NewCreator(topics.Deps{Reserved: reservedNames(deps.Archive), Meta: meta, Router: router, Configs: live, Logger: logger, Stopping: deps.Stopping,
		CatchUp: meta.catchUp, RecentView: meta.recentView, AwaitBootstrap: meta.awaitBootstrap})
	d.audit = newAudit(deps, creator)
	d.authorizer, d.meta = newAuthorizer(deps, d.audit.Denial), meta
	d.registry = registry.New(registry.Deps{Meta: meta, Authorizer: d.authorizer, Configs: live, Logger: logger})
	d.erasures = &erasureHandler{meta: meta, router: router, archive: deps.Archive, erasures: deps.Erasures, clock: deps.Clock}
	nextConnection := func() uint64 { return d.accepted.Load() + 1 }
	d.groups = newGroupHandlers(deps, meta, rpc, nextConnection)
	d.transactions = newTransactionHandlers(deps, meta, creator, rpc, nextConnection)
	d.deletions = &deletionWatcher{meta: meta, groups: d.groups.coordinator, configs: live, meter: deps.Meter}
	d.users = users.New(users.Config{Cluster: deps.Cluster, Switches: deps.Switches, RPCTLSOptional: deps.RPCTLSOptional,
		Superusers: live.Static().SuperUsers(), Bootstrap: deps.BootstrapUser, Bootstrapped: d.audit.Bootstrapped, Logger: logger})
	d.nearest = nearest.New(router, deps.Cluster, live.Static().RackAware)
	reading := fetch.Deps{Router: router, Nearest: d.nearest, Keys: deps.Keys, Configs: live, Memory: deps.Memory, Meter: deps.Meter, Logger: logger, Draining: deps.Draining}
	d.share = share.New(share.Deps{Deps: reading, Cluster: deps.Cluster, Groups: d.groups.coordinator, RecentView: meta.recentView,
		OffsetsTopic: creator.Ensurer(topics.Offsets), ChangeEverywhere: meta.changeEverywhere, Clock: deps.Clock,
		Letters: sharepartition.LetterTopics{Create: creator.Letters, Exposes: d.authorizer.CopyExposes, Diverts: d.authorizer.QueueDiverts}})
	d.groups.deleted = d.share.ForgetDefaults
	d.status = &statusReporter{router: router, configs: live, groups: d.groups.coordinator, transactions: d.transactions.coordinator,
		share: d.share, keys: deps.Keys, producers: deps.Producers, process: deps.Process, switches: deps.Switches}
	writes := &writeChecker{meta: meta, router: router, configs: live, storage: deps.Cluster}
	stored := storedKeys{router: router, cluster: deps.Cluster}
	h := handlers{
		produce: produceHandler{produce.New(produce.Deps{
			Router: router, Configs: live, Recompression: deps.Memory.Recompression(), Meter: deps.Meter, Logger: logger, Draining: deps.Draining,
			Coordinators: rpc, CaughtUp: meta.caughtUpSoon, Registry: d.registry, Keys: deps.Keys, Clock: deps.Clock,
			StoredKeyForms: stored.latestForms})},
		fetch:        fetchHandler{fetch.New(reading)},
		share:        shareHandlers{d.share},
		logs:         newLogHandlers(router, live, writes),
		metadata:     &metadataHandlers{meta: meta, router: router, configs: live, writes: writes, creator: creator, logger: logger},
		groups:       d.groups,
		topics:       &topicHandlers{meta: meta, router: router, configs: live, creator: creator, archive: deps.Archive},
		partitions:   &partitionHandlers{meta: meta, router: router, leadership: deps.Cluster, room: newRoomGuard(deps)},
		configs:      &configHandlers{meta: meta, users: d.users, configs: live, startup: deps.Startup, logger: logger, levels: logging.LevelsOf(logger), checkLinks: deps.CheckLinks, rpcOpen: deps.RPCOpen},
		cluster:      &clusterHandlers{meta: meta, router: router, quorum: deps.Cluster.Quorum, status: d.status, archive: deps.Archive},
		logDirs:      &logDirHandler{router: router, storage: deps.Cluster, dataDir: deps.Startup.DataDir},
		transactions: d.transactions,
		users:        &userHandlers{meta: meta, service: d.users},
		versions:     &versionsHandler{meta: meta},
		quotas:       &quotaHandlers{meta: meta},
	}
	h.markers = newMarkerHandler(router, meta, d.groups.coordinator, deps.Clock, logger)
	h.acls = newACLHandlers(deps, d.authorizer, meta)
	rpc.Serve(txnrpc.Handlers{Verify: d.transactions.verify, WriteMarkers: h.markers.Write})
	deps.Cluster.Handle(replication.MethodKeyForms, txnrpc.Bounded(stored.serve))
	d.table = newTable(h)
	h.versions.table = d.table
	return d, h
}

// ListenerConfig returns the configuration of a client listener whose requests go to d.
func ListenerConfig(d *Dispatcher, deps Deps) network.Config {
	live, static := deps.Configs, deps.Configs.Static()
	return network.Config{
		Name: "PLAINTEXT", Protocol: "PLAINTEXT", Handler: d, Memory: deps.Memory, Logger: deps.Logger,
		MaxRequestBytes: static.RequestMaxBytes, MaxInFlight: static.InFlight, IdleTimeout: static.Idle, SetupTimeout: static.SetupTimeout(),
		ConnectionLimit: func(host string, total, fromHost int) (string, int) {
			return live.Broker().ConnectionLimit(host, total, fromHost)
		},
		CreationRate: func() int { return live.Broker().CreationRate },
		AddressQuota: d.quotas.Accept,
		OwnLimits:    ListenerLimits("PLAINTEXT", deps),
		FileLimit:    network.FileLimit,
	}
}

// ListenerLimits returns network.Config.OwnLimits for the listener with that name.
func ListenerLimits(name string, deps Deps) func() network.Limits {
	return func() (l network.Limits) {
		l.Connections, l.ConnectionsKey, l.CreationRate = deps.Configs.Broker().ListenerLimits(name)
		return l
	}
}

// Run keeps the coordinators and the per-topic state in step with the cluster until ctx ends.
func (d *Dispatcher) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { d.deletions.run(ctx) })
	wg.Go(func() { d.runAuthorizer(ctx) })
	wg.Go(func() { d.nearest.Run(ctx) })
	wg.Go(func() { d.audit.Run(ctx) })
	wg.Go(func() { d.transactions.run(ctx) })
	d.groups.run(ctx)
}

// Groups returns the group coordinator, for metrics.
func (d *Dispatcher) Groups() *groups.Coordinator { return d.groups.coordinator }

// Share returns the handler of share groups, for metrics.
func (d *Dispatcher) Share() *share.Handler { return d.share }

// ProducerID returns an id that was never assigned, for the scheduler.
func (d *Dispatcher) ProducerID(ctx context.Context) (int64, error) {
	return d.transactions.producerIDs.next(ctx)
}

// Quotas returns the quotas of this broker's clients, for metrics.
func (d *Dispatcher) Quotas() *quota.Manager { return d.quotas }

// Users returns the service that applies the bootstrap user.
func (d *Dispatcher) Users() *users.Service { return d.users }

// TransactionStats describes the transaction coordinator, for metrics.
func (d *Dispatcher) TransactionStats() transactions.Stats { return d.transactions.coordinator.Stats() }

// Close stops the coordinators. The caller must have closed all connections.
func (d *Dispatcher) Close() error {
	d.share.Close()
	d.transactions.coordinator.Close()
	return d.groups.coordinator.Close()
}
