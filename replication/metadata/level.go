package metadata

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/millrace/millrace/segment"
)

// Level says which formats, commands and RPCs the brokers of a cluster may use. A broker reads
// everything up to [NewestLevel], and writes only what the cluster's level allows, so that brokers
// of an earlier release can still run beside it or replace it. See
// docs/internals/metadata.md#cluster-levels.
type Level int32

const (
	// BaseLevel is that of every cluster that has applied no [SetLevel].
	BaseLevel Level = 1
	// consumerGroupsLevel brings the consumer groups of KIP-848, and configurations of groups.
	consumerGroupsLevel Level = 3
	// SecurityLevel brings users, ACLs, quotas, revoked certificates, the switches and named listeners.
	SecurityLevel Level = 4
	// importLevel brings topics that are copies, with the offsets of their source.
	importLevel Level = 7
	// archiveLevel brings the continuous archive and tiered topics.
	archiveLevel Level = 8
	// SchemasLevel brings the schema registry.
	SchemasLevel Level = 8
	// IdentityLevel brings what brokers tell each other about their disks, clocks and defaults.
	IdentityLevel Level = 9
	// HealthLevel brings the verdict on each broker, events, and the mark of automatic placement.
	HealthLevel Level = 9
	// userGroupsLevel brings groups of users, and ACLs for them.
	userGroupsLevel Level = 9
	// completeGroupsLevel brings the mark that the stored groups of a name are complete.
	completeGroupsLevel Level = 10
	// SafeDefaultsLevel brings the safe defaults that all brokers must apply alike, or that store something new.
	SafeDefaultsLevel Level = 11
	// EncryptedArchiveLevel brings points of the archive's format 2.
	EncryptedArchiveLevel Level = 11

	// MinLevel is the lowest level at which a broker serves: that of the previous release. Below it, a
	// broker only takes part in the metadata's group, until the cluster has finalized to it.
	MinLevel Level = 10
	// MinRelease is the first release that supports [MinLevel], for messages.
	MinRelease = "0.6.0"
	// NewestLevel is the highest level that this build supports.
	NewestLevel Level = 11
)

// levelSpec is what one level brings.
type levelSpec struct {
	// format is the number in the FORMAT file of a data directory at this level: the highest
	// format of any file in it.
	format segment.Format
	// snapshot is the version in which snapshots are written.
	snapshot uint8
	// commands are the new commands and the new layouts of earlier ones, with their versions.
	commands map[number]uint8
	// methods are the numbers of the new RPC methods (transport.Method).
	methods []uint8
	// frameKind and voidCode are the highest that a partition's log may hold.
	frameKind segment.Kind
	voidCode  segment.VoidCode
}

// levels is the table of levels. A row never changes once it is released. Kafka APIs and
// configuration keys name a level above [MinLevel] in their own tables.
var levels = [NewestLevel + 1]levelSpec{
	1: {
		format:   segment.FormatSnapshot9,
		snapshot: 9,
		commands: map[number]uint8{
			numberBootstrapCluster: 2, numberRegisterBroker: 1, numberCreateTopic: 1, numberDeleteTopic: 1,
			numberConfirmDelete: 1, numberAlterTopicConfigs: 1, numberAllocateProducerIDs: 1,
			numberBootstrapWithout: 1, numberEndBootstrap: 1, numberReplaceReplicas: 1,
			numberReplicasLeft: 1, numberAlterAssignment: 1, numberUnregisterBroker: 1,
			numberDrainBroker: 1, numberRecoverPartition: 1, numberInitialRebalanceDone: 1,
			numberBrokerConfigs: 1, numberReplicaStopped: 1, numberAddPartitions: 1,
			numberAnnouncePartitions: 1, numberReplaceConfigs: 1,
		},
		methods: []uint8{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19,
			24, 25, 28, 29, 32, 33, 40, 41, 48, 49},
		frameKind: 6,
		voidCode:  6,
	},
	2: {
		format:    segment.FormatLevel2,
		snapshot:  10,
		commands:  map[number]uint8{numberSetLevel: 1, numberConfirmLevel: 1},
		frameKind: 6,
		voidCode:  6,
	},
	3: {
		format:    segment.FormatLevel3,
		snapshot:  11,
		commands:  map[number]uint8{numberGroupConfigs: 1},
		methods:   []uint8{50, 51},
		frameKind: 6,
		voidCode:  10,
	},
	4: {
		format:   segment.FormatLevel4,
		snapshot: 12,
		commands: map[number]uint8{
			numberAlterUsers: 1, numberBootstrapUser: 1, numberSetClusterSecret: 1, numberCreateACLs: 1,
			numberDeleteACLs: 1, numberAlterQuotas: 1, numberRevokeSerials: 1, numberSetSwitches: 1,
			numberSetListeners: 1,
		},
		methods:   []uint8{52, 54, 56, 57},
		frameKind: 6,
		voidCode:  10,
	},
	5: {
		format:    segment.FormatLevel5,
		snapshot:  12,
		methods:   []uint8{58},
		frameKind: 6,
		voidCode:  10,
	},
	6: {
		format:    segment.FormatLevel6,
		snapshot:  12,
		frameKind: 6,
		voidCode:  10,
	},
	7: {
		format:    segment.FormatLevel7,
		snapshot:  12,
		methods:   []uint8{59},
		frameKind: 6,
		voidCode:  10,
	},
	8: {
		format:    segment.FormatLevel8,
		snapshot:  13,
		commands:  map[number]uint8{numberProposePoint: 1, numberPublishPoint: 1, numberRaiseStarts: 1, numberAlterSchemas: 1},
		frameKind: 6,
		voidCode:  12,
		methods:   []uint8{60},
	},
	9: {
		format:   segment.FormatLevel9,
		snapshot: 16,
		commands: map[number]uint8{
			numberSetDefaults: 1, numberRecordEvent: 1, numberRenewShare: 1,
			numberCreateTopic: 2, numberAddPartitions: 2, numberAlterAssignment: 2, numberAlterUsers: 2,
		},
		methods:   []uint8{62, 63, 64, 65, 66, 67, 68, 69},
		frameKind: 6,
		voidCode:  12,
	},
	10: {
		format:    segment.FormatLevel10,
		snapshot:  17,
		commands:  map[number]uint8{numberAlterAssignment: 3, numberAlterUsers: 3},
		frameKind: 6,
		voidCode:  12,
	},
	11: {
		format:   segment.FormatLevel11,
		snapshot: 22,
		commands: map[number]uint8{numberCreateTopic: 3, numberAlterAssignment: 5, numberLogOut: 1, numberOrderErasure: 1,
			numberDeferErasure: 1, numberReleaseErasure: 1, numberBeginErasure: 1, numberFinishErasure: 1},
		frameKind: 6,
		voidCode:  12,
		methods:   []uint8{71},
	},
}

// Format returns the number that the FORMAT file of a data directory holds at this level, which
// must be from [BaseLevel] to [NewestLevel].
func (l Level) Format() segment.Format { return levels[l].format }

// layout returns the version in which a command is written at this level. If the level lacks the
// command, the version is 0 and needed is the first level that has it.
func (l Level) layout(n number) (version uint8, needed Level) {
	for at := NewestLevel; at >= BaseLevel; at-- {
		switch v, ok := levels[at].commands[n]; {
		case ok && at <= l:
			return v, l
		case ok:
			needed = at
		}
	}
	return 0, needed
}

// levelsSuffix precedes the highest supported level in a registered version. Brokers announce
// their levels in that text because a broker of any level stores it, also without reading it.
const levelsSuffix = " levels=1-"

// JoinVersion returns the text for [RegisterBroker.Version] of a release that supports the levels
// up to highest.
func JoinVersion(release string, highest Level) string {
	return fmt.Sprintf("%s%s%d", release, levelsSuffix, highest)
}

// SplitVersion is the inverse of [JoinVersion] and [CurrentVersion]. A version that names no levels
// supports only [BaseLevel].
func SplitVersion(version string) (release string, highest Level) {
	i := strings.LastIndex(version, levelsSuffix)
	if i < 0 {
		return version, BaseLevel
	}
	n, err := strconv.ParseUint(version[i+len(levelsSuffix):], 10, 15)
	if err != nil || Level(n) < BaseLevel {
		return version, BaseLevel
	}
	return strings.TrimSuffix(version[:i], fencesSuffix), Level(n)
}

// Level returns the level in force: every broker has confirmed it, so its features may be used.
func (v *View) Level() Level { return max(v.level, BaseLevel) }

// TargetLevel returns the level of the last [SetLevel]. It is above [View.Level] until all brokers
// have confirmed it. No broker that lacks the target level can take part.
func (v *View) TargetLevel() Level { return max(v.targetLevel, BaseLevel) }

// FirstLevel returns the level at which the cluster was founded, or 0 if that was below [HealthLevel].
// Some defaults differ for the older clusters.
func (v *View) FirstLevel() Level { return v.firstLevel }

// Require returns nil if a level is in force. Otherwise it returns a *[Refusal] that says what to
// do: [LevelPending] if a retry may succeed, else [LevelTooLow]. what names the feature that needs
// the level. A level of 0 needs nothing.
func (v *View) Require(level Level, what string) error {
	switch {
	case level <= v.Level():
		return nil
	case level <= v.TargetLevel():
		return reject(LevelPending, "%s needs cluster level %d, which not all brokers have confirmed yet; "+
			"see: millrace cluster upgrade status", what, level).Err()
	}
	return v.Level().Require(level, what)
}

// Require is [View.Require] for a caller that knows only the level in force, l.
func (l Level) Require(level Level, what string) error {
	if level <= l {
		return nil
	}
	return reject(LevelTooLow, "%s needs cluster level %d, and the cluster is at level %d; "+
		"upgrade all brokers, then run: millrace cluster upgrade finalize", what, level, l).Err()
}

// EncodeCommand encodes a command in the layout of the cluster's level. It returns the error of
// [View.Require] for a command that the level lacks, since such a command would stop every broker
// of an earlier release. Levels never fall, so a view that lags errs on the safe side.
func (v *View) EncodeCommand(o Origin, cmd Command) ([]byte, error) {
	if err := v.requireGroupsFor(cmd); err != nil {
		return nil, err
	}

	level := v.Level()
	switch cmd.(type) {
	case *SetLevel: // the leader checks the brokers before it appends this
		level = NewestLevel
	case *ConfirmLevel, *SetDefaults: // a broker sends these before the level is in force
		level = v.TargetLevel()
	}
	version, needed := level.layout(cmd.number())
	if version == 0 {
		name := strings.TrimPrefix(fmt.Sprintf("%T", cmd), "*metadata.")
		return nil, v.Require(needed, "the metadata command "+name)
	}
	return encode(o, cmd.number(), version, 0, cmd.fields)
}
