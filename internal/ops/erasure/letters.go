package erasure

import (
	"crypto/sha256"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops/requeue"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
)

// This file decides about dead letters, and about the records of retry topics, which have the same headers. A
// dead-letter topic may serve topics that nothing is erased from, so each letter is judged by its origin.

// isLetterOfChosen reports whether a letter is that of a chosen record of its origin.
func isLetterOfChosen(letter *kgo.Record, source *topic) bool {
	origin := rules.OriginOf(letter)
	record := source.recordAt(origin.Partition, origin.Offset)
	if record == nil {
		return false
	}

	// The place alone may be that of another record, in an earlier topic of that name or before a recovery.
	original, err := requeue.OriginalOf(letter)
	if err == nil && original.MayBe(source.ID, record.content) {
		return true
	}

	// An operator may have edited the value before a redrive.
	hasSameKey := len(letter.Key) > 0 && sha256.Sum256(letter.Key) == record.key
	return hasSameKey && letter.Timestamp.UnixMilli() >= record.timestamp
}

// comesFrom reports whether a letter's record was in a topic that the globs select, which may be deleted by now.
func comesFrom(letter *kgo.Record, globs rules.TopicGlobs) bool {
	earlier := rules.LetterHeader(letter, protocol.HeaderErrorEarlierTopics)
	topics := rules.SplitGlobs(earlier + "," + rules.OriginOf(letter).Topic)
	return slices.ContainsFunc(topics, globs.Match)
}

// isOfLaterRecord reports whether a letter's record was written after the erasure had fixed its end. source is nil
// if the origin no longer exists.
func isOfLaterRecord(letter *kgo.Record, source *topic, began time.Time) bool {
	if letter.Timestamp.Before(began) {
		return false
	}

	origin := rules.OriginOf(letter)
	if source == nil || origin.Partition < 0 {
		return false
	}
	if int(origin.Partition) >= len(source.partitions) {
		// The partition was added meanwhile.
		return true
	}

	p := source.partitions[origin.Partition]
	return p.wasRead && origin.Offset >= p.end
}

// hasOutlastedRecord reports whether a letter's record has left its topic. source is nil if the origin no longer exists.
func hasOutlastedRecord(letter *kgo.Record, source *topic) bool {
	if source == nil {
		return true
	}

	origin := rules.OriginOf(letter)
	isKnown := origin.Partition >= 0 && int(origin.Partition) < len(source.partitions)
	return isKnown && origin.Offset < source.partitions[origin.Partition].start
}

// atOrigin returns a letter as if it were at the place of its record, for a condition that was written for that.
func atOrigin(letter *kgo.Record) *kgo.Record {
	origin := rules.OriginOf(letter)

	record := *letter
	record.Topic = origin.Topic
	record.Partition = origin.Partition
	record.Offset = origin.Offset
	return &record
}
