// Package mirror copies topics from Kafka or Millrace into Millrace with their offsets, and with
// their settings, their groups' offsets and, if asked, ACLs and quotas. It is a client of both
// clusters, and keeps its state on the target. On the source it only commits how far it has copied:
//
//	m, err := mirror.New(mirror.Config{Source: kafka, Target: millrace, Timeout: timeout})
//	plan, err := m.Plan(ctx)
//	err = m.NewRunner().Run(ctx)
//
// Package copier moves the records, and package transfer has the requests and rules that a backup and
// a restore need too. docs/internals/mirror.md has the reasons for the rules.
package mirror

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/tools/copier"
	"github.com/millrace/millrace/internal/tools/transfer"
)

// Config configures a Mirror.
type Config struct {
	// Source and Target belong to the caller. Source is nil for a promotion that accepts loss.
	Source, Target *client.Client
	// Topics, Exclude and Groups are patterns with * and ?. Empty Topics and Groups select all.
	Topics, Exclude, Groups []string
	// ACLs makes the target's ACLs and quotas equal to the source's.
	// Verify and Promote also do so if the last run did, unless NoACLs is set.
	ACLs, NoACLs bool
	// SourceUser is the user as which the mirror logs in to the source, if that is known.
	SourceUser string
	// NoSchemas leaves the schema registry out.
	NoSchemas bool
	// Replicas is for new topics; 0 leaves it to the target.
	Replicas int
	// Settings override those of the source's topics.
	Settings map[string]string
	// BytesPerSecond limits what is copied; 0 is no limit.
	BytesPerSecond int64
	// Timeout bounds each request, with its retries.
	Timeout time.Duration
	// Note gets what the user should know while the work goes on. It is called concurrently.
	Note func(string)
}

// Check rejects patterns and settings that no cluster could satisfy.
func (c Config) Check() error {
	if err := transfer.CheckPatterns(slices.Concat(c.Topics, c.Exclude)); err != nil {
		return err
	}
	return transfer.CheckOverrides(c.Settings)
}

// ownRetention reports whether the copies keep records that the source deletes.
func (c Config) ownRetention() bool {
	return c.Settings[protocol.RetentionMsKey] != "" || c.Settings[protocol.RetentionBytesKey] != ""
}

// Mirror is a source, a target, and a selection of topics and groups.
type Mirror struct {
	config         Config
	source, target *transfer.Cluster
	selection      transfer.Selection
	schemas        *ops.Shared // copies their changes
	journal        *journal

	deniedGroupSettings sync.Once // notes that they are not copied

	// Tests lower these.
	tick    time.Duration // between two looks at what the mirror waits for
	round   time.Duration // between two copies of the offsets, and how long a source must rest
	maxKeys int           // that the comparison of one compacted partition holds
}

// New returns a Mirror. It sends no request.
func New(c Config) (*Mirror, error) {
	m := &Mirror{
		config:    c,
		source:    &transfer.Cluster{Side: transfer.Source, Client: c.Source, Timeout: c.Timeout},
		target:    &transfer.Cluster{Side: transfer.Target, Client: c.Target, Timeout: c.Timeout},
		selection: transfer.NewSelection(c.Topics, c.Exclude, c.Groups),
		tick:      200 * time.Millisecond,
		round:     5 * time.Second,
		maxKeys:   400_000,
	}
	m.journal = &journal{target: m.target, note: c.Note, replicas: c.Replicas, entries: map[string][]byte{}}
	m.schemas = ops.NewShared((&schemaFollower{m: m}).follow)
	return m, c.Check()
}

func (m *Mirror) notef(format string, args ...any) { m.config.Note(fmt.Sprintf(format, args...)) }

func (m *Mirror) copierConfig() copier.Config {
	return copier.Config{Source: m.source.Kgo(), Target: m.target.Kgo(), BytesPerSecond: m.config.BytesPerSecond, BeforeImport: m.schemas.Do,
		Warn: func(p partition, text string) { m.notef("%s: %s", p, text) }}
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

type partition = copier.Partition
