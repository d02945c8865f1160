package groups

import (
	"context"
	"log/slog"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/consumergroup"
	"github.com/millrace/millrace/server/internal/coordinator"
	"github.com/millrace/millrace/server/internal/queue/sharegroup"
	"github.com/millrace/millrace/server/internal/wire"
)

// Limits on names. Kafka's records hold a length in 16 bits, and Kafka accepts no longer string,
// although requests of the flexible versions can carry one.
const (
	maxStringSize = wire.MaxStringBytes
	maxGroupID    = maxStringSize // bytes of a group id
	maxName       = maxStringSize // bytes of an instance id, protocol name or type, or host
	maxClientID   = 255           // bytes of a client id that become part of a member id
	maxTopicName  = 249           // Kafka's own limit
	maxReason     = 255           // bytes of a reason that are logged
	maxSubscribed = 1 << 20       // topics of a subscription that the coordinator reads
)

// Config configures a Coordinator. New copies it.
type Config struct {
	// Store is the replicated log. Required.
	Store coordinator.Store
	// Partitions returns the number of partitions of __consumer_offsets, or 0 while the topic does
	// not exist. It must be the same on every broker. Required.
	Partitions func() int32
	// Topics looks up a topic by name in this broker's copy of the metadata. It is called with
	// locks held, so it must not wait for anything that calls the Coordinator. If it is nil, every
	// topic and partition is accepted.
	Topics func(name string) (Topic, bool)
	// TopicsByID looks up a topic by id, like Topics. If it is nil, no id is known.
	TopicsByID func(id segment.TopicID) (Topic, bool)
	// CatchUp returns nil once Topics reflects every acknowledged change of the metadata, and an
	// error if that takes long. It is called without locks. If it is nil, Topics is always current.
	CatchUp func(ctx context.Context) error
	// Confirm, if set, is called before committed offsets are returned. It returns nil only if this
	// broker certainly still leads the partition in term
	// (docs/internals/failover.md#leader-confirmation). Without it, a leader that was deposed while
	// paused can return a stale offset until it hears of its successor.
	Confirm func(ctx context.Context, partition int32, term segment.Term) error
	// NextConnection returns the ClientInfo.Connection that the next client connection will get.
	// The coordinator uses both to keep a delayed commit from moving an offset back. If it is nil,
	// connections are not numbered.
	NextConnection func() uint64
	// VerifyTransaction asks the transaction coordinator whether a partition of __consumer_offsets is
	// in the open transaction of a request's producer; from version 5 on, the coordinator adds it. It
	// returns that coordinator's stamp and Kafka error code, and is called without locks. If it is
	// nil, or Store is not that of HostConfig, TxnOffsetCommit is rejected.
	VerifyTransaction func(ctx context.Context, r *kmsg.TxnOffsetCommitRequest, partition int32) (segment.TxnStamp, int16)
	// Now is the clock of timers and of record timestamps. Default time.Now.
	Now func() time.Time
	// Logger receives one line for each rebalance, load and failure. Default
	// slog.Default.
	Logger *slog.Logger

	// InitialRebalanceDelay is how long the first rebalance of an empty group waits
	// for more members (group.initial.rebalance.delay.ms). 0 is Kafka's 3 s;
	// negative is none.
	InitialRebalanceDelay time.Duration
	// MinSessionTimeout and MaxSessionTimeout bound what a member may ask for
	// (group.min.session.timeout.ms, group.max.session.timeout.ms). Default 6 s and
	// 30 min.
	MinSessionTimeout, MaxSessionTimeout time.Duration
	// NewMemberTimeout is how long a new member may wait for its first rebalance to end, during
	// which it sends no heartbeats. Default 5 min.
	NewMemberTimeout time.Duration
	// MaxGroupSize is the largest number of members of a group (group.max.size).
	// Default math.MaxInt32.
	MaxGroupSize int
	// MaxMemberBytes bounds the memory of the members of all groups together, with their
	// subscriptions and assignments (millrace.group.memory.bytes). Default 256 MiB.
	MaxMemberBytes int64
	// MaxGroups bounds the number of groups (millrace.max.groups), and MaxCommittedOffsets that of
	// their committed offsets (millrace.max.committed.offsets). Default: no limit.
	MaxGroups, MaxCommittedOffsets int
	// MaxGroupStateBytes bounds the record that holds a group's members, with their subscriptions
	// and assignments (millrace.group.state.max.bytes). Default and maximum: MaxAppendBytes.
	MaxGroupStateBytes int
	// MaxMetadataBytes bounds the text stored with a committed offset (offset.metadata.max.bytes).
	// Like Kafka, the coordinator counts UTF-16 code units. 0 is 4096; negative allows no text.
	// No text may have more than 32767 bytes.
	MaxMetadataBytes int
	// MaxAppendBytes bounds the records of one batch, and so those of one commit. The Store must
	// accept a batch of that size. Default 1 MiB less 16 KiB.
	MaxAppendBytes int
	// MaxQueuedBytes is how much may wait for an Append in one partition before further writes are
	// rejected. Default 32 MiB.
	MaxQueuedBytes int
	// AppendTimeout is how long one Append may take before its outcome counts as
	// unknown. Default 10 s.
	AppendTimeout time.Duration
	// RetryDelay is the first backoff after a failed Load or barrier. It doubles up to 5 s. Default
	// 100 ms.
	RetryDelay time.Duration
	// Retention is how long the committed offsets of a group without members are kept
	// (offsets.retention.minutes). 0 or less keeps them forever, which is Millrace's default.
	Retention time.Duration
	// SweepInterval is the time between two passes that remove expired offsets, and groups with
	// neither members nor offsets (offsets.retention.check.interval.ms). Default 10 min.
	SweepInterval time.Duration

	// Consumer is set by package server. Without it the coordinator serves only classic groups.
	Consumer consumergroup.Settings
	// Share is set by package server. Without it the coordinator skips the records of share groups.
	Share sharegroup.Settings
	// Limits is set by package server, whose settings change while it runs. It replaces MaxGroups,
	// MaxCommittedOffsets, MaxMemberBytes and Retention.
	Limits func() *configs.Limits
	// Clock dates commits and groups, and says when they have expired. HostConfig sets it. Without it,
	// or if Now is set, Now does both.
	Clock replication.Clock
}

func (c Config) withDefaults() Config {
	if c.Now == nil {
		c.Now = time.Now
	} else {
		c.Clock = replication.Clock{}
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	if c.Topics == nil {
		c.Topics = func(string) (Topic, bool) { return Topic{Partitions: math.MaxInt32}, true }
	}
	if c.TopicsByID == nil {
		c.TopicsByID = func(segment.TopicID) (Topic, bool) { return Topic{}, false }
	}
	if c.CatchUp == nil {
		c.CatchUp = func(context.Context) error { return nil }
	}
	if c.Confirm == nil {
		c.Confirm = func(context.Context, int32, segment.Term) error { return nil }
	}
	if c.NextConnection == nil {
		c.NextConnection = func() uint64 { return 0 }
	}
	orDefault(&c.InitialRebalanceDelay, 3*time.Second)
	c.InitialRebalanceDelay = max(c.InitialRebalanceDelay, 0)
	orDefault(&c.MinSessionTimeout, 6*time.Second)
	orDefault(&c.MaxSessionTimeout, 30*time.Minute)
	orDefault(&c.NewMemberTimeout, 5*time.Minute)
	orDefault(&c.MaxGroupSize, math.MaxInt32)
	orDefault(&c.MaxMemberBytes, 256<<20)
	orDefault(&c.MaxMetadataBytes, 4096)
	c.MaxMetadataBytes = max(c.MaxMetadataBytes, 0)
	orDefault(&c.MaxGroups, math.MaxInt)
	orDefault(&c.MaxCommittedOffsets, math.MaxInt)
	orDefault(&c.MaxAppendBytes, 1<<20-16<<10)
	orDefault(&c.MaxGroupStateBytes, c.MaxAppendBytes)
	c.MaxGroupStateBytes = min(c.MaxGroupStateBytes, c.MaxAppendBytes)
	orDefault(&c.MaxQueuedBytes, 32<<20)
	orDefault(&c.AppendTimeout, 10*time.Second)
	orDefault(&c.RetryDelay, 100*time.Millisecond)
	orDefault(&c.SweepInterval, 10*time.Minute)
	if c.Limits == nil {
		fixed := &configs.Limits{Groups: c.MaxGroups, CommittedOffsets: c.MaxCommittedOffsets, MemberBytes: c.MaxMemberBytes, OffsetRetention: c.Retention}
		c.Limits = func() *configs.Limits { return fixed }
	}
	return c
}

// date returns the time for what is stored, and may expire at another broker.
func (c *Config) date() time.Time {
	if c.Clock == (replication.Clock{}) {
		return c.Now()
	}
	return c.Clock.Latest()
}

// expiryTime returns the time by which offsets and groups expire, or false if none may expire now.
func (c *Config) expiryTime() (_ time.Time, steady bool) {
	if c.Clock == (replication.Clock{}) {
		return c.Now(), true
	}
	return c.Clock.Steady()
}

// orDefault replaces a zero by the default.
func orDefault[T comparable](v *T, value T) {
	var zero T
	if *v == zero {
		*v = value
	}
}
