package postgres

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/cmd/internal/connector/postgres/pgdb"
)

const (
	// keptKeys is how many primary keys of a table are remembered.
	keptKeys = 4
	// warnFor is how long a warning about a table stays, unless a backfill ends it. It outlasts a weekend.
	warnFor = 72 * time.Hour
)

// tableState is what is stored about a table.
type tableState struct {
	Name       pgdb.Name  `json:"name"`
	Definition definition `json:"definition"`
	// These are from [catalog.membership] and [catalog.optionsVersion].
	Membership     uint32 `json:"membership"`
	OptionsVersion uint32 `json:"options_version"`

	TopicID string `json:"topic_id"`

	// Keys are its last primary keys, the latest first. StreamKey is the one that it had at the last marker.
	// Under REPLICA IDENTITY FULL, only a marker shows that the stream is past a change of the key.
	StreamKey []string   `json:"stream_key"`
	Keys      [][]string `json:"keys"`

	// NeedsSnapshot says that the rows after Cursor are still to be sent, which are all if that is nil.
	NeedsSnapshot bool     `json:"needs_snapshot"`
	Cursor        pgdb.Key `json:"cursor"`

	// SwappedOut has the partitioned tables that had its name, by their OIDs, each with the place in the log
	// from which its commits are not sent.
	SwappedOut map[uint32]pgdb.LSN `json:"swapped_out,omitempty"`

	// Warnings has the latest of each kind.
	Warnings map[difference]warning `json:"warnings,omitempty"`
}

// difference is a reason why a topic may differ from its table.
type difference string

const (
	tableTruncated   difference = "truncated"
	tableInterrupted difference = "interrupted" // it was recreated, renamed or unpublished
	tableSwapped     difference = "swapped"
	otherKey         difference = "key"
	otherColumns     difference = "columns"
	otherLabels      difference = "labels"
	otherOptions     difference = "options"
	gainedPartition  difference = "gained partition"
	lostPartition    difference = "lost partition"
	missedValue      difference = "value"
	skippedRow       difference = "skipped"
)

// warning is a text that is shown for some time. That of a table follows the table's name.
type warning struct {
	Text string    `json:"text"`
	At   time.Time `json:"at"`
}

func (w warning) isShown(now time.Time) bool { return now.Sub(w.At) < warnFor }

// definition has what can alter a table's rows without a change in the stream.
type definition struct {
	OID uint32 `json:"oid"`
	// Columns and Key are hashes.
	Columns        string            `json:"columns"`
	Key            string            `json:"key"`
	ColumnsVersion string            `json:"columns_version"`
	Labels         map[uint32]string `json:"labels,omitempty"`
	// Parts has the table and each partition, by their OIDs.
	Parts map[uint32]storage `json:"parts"`
}

// storage has two fields of [pgdb.Part].
type storage struct {
	Filenode   uint32 `json:"filenode"`
	Attachment int64  `json:"attachment"`
}

func definitionOf(t pgdb.Table) definition {
	var columns, key []byte
	for _, c := range t.Columns {
		if !c.IsGenerated {
			columns = fmt.Appendf(columns, "%d %q %d %d\n", c.Number, c.Name, c.TypeOID, c.Modifier)
		}
	}
	for _, c := range t.Key {
		key = fmt.Appendf(key, "%d %q %d %d\n", c.Number, c.Name, c.BaseType, c.Collation)
	}

	parts := map[uint32]storage{}
	for _, part := range t.Parts {
		parts[part.OID] = storage{Filenode: part.Filenode, Attachment: part.Attachment}
	}
	return definition{OID: t.OID, Columns: shortHash(columns), Key: shortHash(key), ColumnsVersion: t.ColumnsVersion, Labels: t.Labels, Parts: parts}
}

func shortHash(data []byte) string { return fmt.Sprintf("%.8x", sha256.Sum256(data)) }

// isPartitioned reports whether the table has no storage of its own.
func (d definition) isPartitioned() bool { return d.OID != 0 && d.Parts[d.OID].Filenode == 0 }

func (d definition) equal(other definition) bool {
	hasSameColumns := d.Columns == other.Columns && d.ColumnsVersion == other.ColumnsVersion && maps.Equal(d.Labels, other.Labels)
	return d.OID == other.OID && d.Key == other.Key && hasSameColumns && maps.Equal(d.Parts, other.Parts)
}

// tableFacts is what has been found out about a table.
type tableFacts struct {
	definition     definition
	key            []string
	membership     uint32
	optionsVersion uint32
	topicID        string
	// hasAttachedRows says that a new partition may have brought rows.
	hasAttachedRows bool
}

// matches reports whether nothing has changed.
func (s *tableState) matches(f tableFacts) bool {
	isPublishedAlike := s.Membership == f.membership && s.OptionsVersion == f.optionsVersion
	return s.Definition.equal(f.definition) && isPublishedAlike && s.TopicID == f.topicID
}

// revise takes the facts of a table that is new or has changed.
func (s *tableState) revise(f tableFacts, now time.Time) {
	was, is := s.Definition, f.definition

	switch {
	case s.Membership == 0:
		// It is new, or was found to be unpublished before.
		s.restartSnapshot()
	case was.OID != is.OID:
		s.restartSnapshot()
		s.warn(tableInterrupted, "was recreated"+copiedAgain, now)
	case s.Membership != f.membership:
		s.restartSnapshot()
		s.warn(tableInterrupted, "has left the publication for a while, or that had other options"+copiedAgain, now)
	case s.TopicID != f.topicID:
		// The topic was deleted, with all that had been sent.
		s.restartSnapshot()
	case was.Key != is.Key:
		s.restartSnapshot()
		s.warn(otherKey, otherKeyWarning, now)
	default:
		s.warnOfUnstreamed(f, now)
	}

	s.Keys = withKeyFirst(s.Keys, f.key)
	s.Definition = is
	s.Membership = f.membership
	s.OptionsVersion = f.optionsVersion
	s.TopicID = f.topicID
}

const otherKeyWarning = "has had another primary key, and gets a new snapshot; the earlier keys got no delete"

// The ends of warnings.
const (
	copiedAgain     = ", and gets a new snapshot; rows that are gone got no delete"
	suggestBackfill = `; "millrace connector backfill -f FILE NAME TABLE" sends its present rows`
)

// warnOfUnstreamed warns of the changes of a table that may have altered its rows.
func (s *tableState) warnOfUnstreamed(f tableFacts, now time.Time) {
	was, is := s.Definition, f.definition

	// ALTER COLUMN with USING can rewrite each value, and keep the type.
	isRewrittenByAlter := was.ColumnsVersion != is.ColumnsVersion && was.Parts[is.OID] != is.Parts[is.OID]
	if was.Columns != is.Columns || isRewrittenByAlter {
		s.warn(otherColumns, "has changed columns, which sends no records"+suggestBackfill, now)
	}
	for oid, label := range was.Labels {
		if present, exists := is.Labels[oid]; exists && present != label {
			s.warn(otherLabels, "has an enum with a renamed label, which sends no records"+suggestBackfill, now)
		}
	}

	areVersionsKnown := s.OptionsVersion != 0 && f.optionsVersion != 0
	if areVersionsKnown && s.OptionsVersion != f.optionsVersion {
		s.warn(otherOptions, "may lack changes, since the publication's options or owner were altered"+suggestBackfill, now)
	}

	if f.hasAttachedRows {
		s.warn(gainedPartition, "has an attached partition, whose earlier rows were not sent"+suggestBackfill, now)
	}

	for oid, part := range was.Parts {
		// The stream tells of a TRUNCATE only if that names the table itself.
		if oid != is.OID && is.Parts[oid] != part {
			s.warn(lostPartition, "has a partition that was dropped, detached, truncated or rewritten, which sends no records"+suggestBackfill, now)
		}
	}
}

// candidateKeys returns those that the table may have in the stream: that of the last marker, then the
// present one, then the earlier ones.
func (s *tableState) candidateKeys(present []string) [][]string {
	others := withKeyFirst(s.Keys, present)
	return withKeyFirst(others, s.StreamKey)
}

// expectsKey reports whether a key is that of the last marker, or the one that the next will bring.
func (s *tableState) expectsKey(key []string) bool {
	return slices.Equal(key, s.StreamKey) || slices.Equal(key, s.Keys[0])
}

// withKeyFirst returns some primary keys with one in the first place, unless that is nil.
func withKeyFirst(keys [][]string, first []string) [][]string {
	if first == nil {
		return keys
	}

	all := [][]string{first}
	for _, key := range keys {
		if !slices.Equal(key, first) && len(all) < keptKeys {
			all = append(all, key)
		}
	}
	return all
}

func (s *tableState) restartSnapshot() {
	s.NeedsSnapshot = true
	s.Cursor = nil
}

func (s *tableState) warn(about difference, text string, now time.Time) {
	if s.Warnings == nil {
		s.Warnings = map[difference]warning{}
	}
	s.Warnings[about] = warning{Text: text, At: now}
}

// warnings returns those to show.
func (s *tableState) warnings(now time.Time) (texts []string) {
	for _, w := range s.Warnings {
		if w.isShown(now) {
			texts = append(texts, s.Name.String()+" "+w.Text)
		}
	}

	slices.Sort(texts)
	return texts
}
