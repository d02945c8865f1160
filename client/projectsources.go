package client

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client/internal/projection"
	"github.com/millrace/millrace/internal/ops/logreader"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
)

// This file reads the sources of a projection from the table's position on. It ends rather than miss a record.

// sourceReader reads all partitions of a round's sources.
type sourceReader struct {
	client   *Client
	log      *logreader.Reader
	position *projection.Position
	// allowsCompaction says that records which compaction has removed need not count.
	allowsCompaction bool

	partitions map[*logreader.Cursor]*sourcePartition
	topics     map[string]*sourceTopic
}

// sourceTopic is a topic that is read.
type sourceTopic struct {
	id string
	// origin is empty unless the topic is a copy, or has been one.
	origin     string
	partitions int // that are read
	// unproven counts those of them that have isUnproven.
	unproven int
	// isCompacted says that an offset without a record may have had one. In the copy of any other topic, such an
	// offset is that of an aborted record.
	isCompacted bool
}

func (p *projector) newSourceReader(through *kgo.Client, position *projection.Position) *sourceReader {
	return &sourceReader{
		client: p.client, log: newLogReader(through), position: position, allowsCompaction: p.config.has("AllowCompaction"),
		partitions: map[*logreader.Cursor]*sourcePartition{}, topics: map[string]*sourceTopic{},
	}
}

// sourcePartition is one of a reader's partitions.
type sourcePartition struct {
	*logreader.Progress
	// isUnproven says that the topic has another id than the position, and has yet to show its last record.
	isUnproven bool
}

// sourcePage is the next records of one partition, which may be none, and the offset after them.
type sourcePage struct {
	topicPartition
	records []*Record
	next    int64
}

// rawTopicID returns a topic's id as requests have it.
func rawTopicID(topic Topic) (id [16]byte) {
	// The text is one that toTopic has made.
	raw, _ := base64.RawURLEncoding.DecodeString(topic.ID)
	copy(id[:], raw)
	return id
}

// firstPosition returns where a new table begins.
func (p *projector) firstPosition(ctx context.Context) (*projection.Position, error) {
	position := projection.NewPosition()
	for _, name := range p.config.topics {
		topic, err := p.client.Admin().Describe(ctx, name)
		if err != nil {
			return nil, err
		}

		offsets, err := p.client.Offsets(ctx, name, p.config.from)
		if err != nil {
			return nil, err
		}

		ends, err := p.client.Offsets(ctx, name, End())
		if err != nil {
			return nil, err
		}

		source := &projection.Source{ID: topic.ID}
		for id := range int32(len(topic.Partitions)) {
			partition := projection.Partition{First: offsets[id], Backlog: ends[id]}
			partition.MoveTo(offsets[id])
			source.Partitions = append(source.Partitions, partition)
		}
		position.Sources[name] = source
	}
	return position, nil
}

// open begins to read. A source may have another id than the position, as after a restore or a promotion. It must
// then have the same origin and the same last records.
func (s *sourceReader) open(ctx context.Context) error {
	for name, source := range s.position.Sources {
		topic, err := s.client.Admin().Describe(ctx, name)
		if err != nil {
			return s.client.explain(err, access{operation: "Read"})
		}

		s.topics[name] = &sourceTopic{id: topic.ID}
		if err := s.readSettings(ctx, name); err != nil {
			return err
		}

		hasFewerPartitions := len(topic.Partitions) < len(source.Partitions)
		switch {
		case !source.MayGoOnIn(topic.ID, s.topics[name].origin):
			return projection.Brokenf("topic %q was created again, and not by a restore or a mirror", name)
		case hasFewerPartitions && topic.ID == source.ID:
			return fmt.Errorf("a broker does not know all partitions of topic %q yet; %w", name, errReload)
		case hasFewerPartitions:
			return projection.Brokenf("topic %q was created again, with fewer partitions", name)
		}

		s.add(topic, topic.ID != source.ID)
		s.adoptID(name)
	}
	return nil
}

// readSettings finds out whether a topic is compacted, and what it is a copy of.
func (s *sourceReader) readSettings(ctx context.Context, name string) error {
	configs, err := s.client.Admin().Configs(ctx, name)
	if err != nil {
		return s.client.explain(err, access{operation: "DescribeConfigs"})
	}

	s.topics[name].isCompacted = rules.IsCompacted(configs)
	s.topics[name].origin = protocol.Origin(configs)
	return nil
}

// adoptID gives the position a topic's id once all its partitions have shown their last records. With an earlier
// commit of that id, the next round would ask them for no proof.
func (s *sourceReader) adoptID(name string) {
	if topic := s.topics[name]; topic.unproven == 0 {
		s.position.Sources[name].ID = topic.id
		s.position.Sources[name].Origin = topic.origin
	}
}

// add begins to read the partitions of a topic that are not read yet. Those that the position lacks were added
// to the topic since, and are read from their start.
func (s *sourceReader) add(topic Topic, hasOtherID bool) {
	source := s.position.Sources[topic.Name]
	read := s.topics[topic.Name]

	for _, partition := range topic.Partitions[min(read.partitions, len(topic.Partitions)):] {
		if int(partition.ID) == len(source.Partitions) {
			source.Partitions = append(source.Partitions, projection.Partition{})
		}
		from := source.Partitions[partition.ID]

		next, last := from.Next, &from.Last
		if from.Last == (projection.LastRecord{}) {
			// The table has passed only over aborted records. A failover may have given their offsets to others,
			// and no last record would show that.
			next, last = from.First, nil
		}

		cursor := &logreader.Cursor{
			Topic: topic.Name, TopicID: rawTopicID(topic), Partition: partition.ID, Leader: partition.Leader,
			Next: next, End: logreader.NoEnd,
		}
		progress := logreader.NewProgress(cursor, last, projection.Identify, time.Now())

		p := &sourcePartition{Progress: progress, isUnproven: hasOtherID && last != nil}
		s.partitions[cursor] = p
		s.log.Add(cursor)

		read.partitions++
		if p.isUnproven {
			read.unproven++
		}
	}
}

// grow adds the partitions that the sources have gained, and reads their settings again. What cannot be asked now is asked the next time.
func (s *sourceReader) grow(ctx context.Context) {
	for name, read := range s.topics {
		topic, err := s.client.Admin().describe(ctx, name)
		if err == nil && topic.ID == read.id {
			s.add(topic, false)
			_ = s.readSettings(ctx, name)
		}
	}
}

// poll returns the pages that come soon. After an error they are those before it.
func (s *sourceReader) poll(ctx context.Context) (pages []sourcePage, err error) {
	for _, result := range s.log.Poll(ctx) {
		p := s.partitions[result.Cursor]

		wasUnproven := p.isUnproven
		records, err := s.apply(ctx, p, result)
		if err != nil {
			return pages, err
		}

		if wasUnproven && !p.isUnproven {
			s.topics[p.Cursor.Topic].unproven--
			s.adoptID(p.Cursor.Topic)
		}
		pages = append(pages, sourcePage{topicPartition{p.Cursor.Topic, p.Cursor.Partition}, records, p.Next})
	}

	// The next response is then on its way while these are folded.
	s.log.Prefetch(ctx)
	return pages, nil
}

var errNotCompared = fmt.Errorf("a partition of the sources does not answer; %w", errReload)

// compareLastRecords reads until each partition has shown that it goes on from the position.
func (s *sourceReader) compareLastRecords(ctx context.Context) error {
	const patience = 5 * time.Second

	reading, cancel := context.WithTimeout(ctx, patience)
	defer cancel()

	for left := len(s.partitions); left > 0; {
		if reading.Err() != nil {
			return cmp.Or(ctx.Err(), errNotCompared)
		}

		for _, result := range s.log.Poll(reading) {
			if _, err := s.apply(reading, s.partitions[result.Cursor], result); err != nil {
				return err
			}

			if result.Kind == logreader.Fetched && !result.Cursor.IsRereading() && !result.Cursor.IsClosed() {
				result.Cursor.Close()
				left--
			}
		}
	}
	return nil
}

// apply moves a partition by a result. It returns an error only if waiting does not help.
func (s *sourceReader) apply(ctx context.Context, p *sourcePartition, result logreader.Result) ([]*Record, error) {
	// A partition without a last record is read again from before the position.
	next := max(p.Next, s.position.Sources[p.Cursor.Topic].Partitions[p.Cursor.Partition].Next)

	switch result.Kind {
	case logreader.Fetched:
		records, err := p.accept(result)
		if err != nil {
			return nil, err
		}
		return records, s.checkCompaction(p.Cursor, next, result.CompactedBefore)
	case logreader.Deleted:
		return nil, p.skipTo(result.Next, next)
	}
	return nil, s.checkFailure(ctx, p, result.Err)
}

// accept returns the new records of a fetch, unless that shows another history than the table's.
func (p *sourcePartition) accept(fetched logreader.Result) ([]*Record, error) {
	if p.isUnproven && fetched.Next > p.Last.Offset {
		p.isUnproven = false

		if len(fetched.Records) == 0 || fetched.Records[0].Offset != p.Last.Offset {
			return nil, projection.Brokenf("topic %q was replaced, and partition %d lacks the record at offset %d by which a copy would be known",
				p.Cursor.Topic, p.Cursor.Partition, p.Last.Offset)
		}
	}

	records, err := p.Accept(fetched)
	if err != nil {
		return nil, projection.Brokenf("topic %q was replaced, or restored to an earlier time: %v than the table has counted", p.Cursor.Topic, err)
	}
	return records, nil
}

// checkCompaction fails if the offsets without a record, which end before compactedBefore, include one that the
// table lacks.
func (s *sourceReader) checkCompaction(at *logreader.Cursor, next, compactedBefore int64) error {
	backlog := s.position.Sources[at.Topic].Partitions[at.Partition].Backlog
	if s.allowsCompaction || !s.topics[at.Topic].isCompacted || compactedBefore <= max(next, backlog) {
		return nil
	}

	return deletedUnreadError{projection.Brokenf("compaction has removed offset %d of partition %d of topic %q before it was counted",
		compactedBefore-1, at.Partition, at.Topic)}
}

// skipTo fails if the partition now starts beyond next, the first offset that was never read.
func (p *sourcePartition) skipTo(start, next int64) error {
	// Only a copy would start just where the table ends.
	p.isUnproven = false

	p.SkipTo(start)
	if start > next {
		return deletedUnreadError{projection.Brokenf("topic %q has deleted the offsets %d to %d of partition %d before they were counted",
			p.Cursor.Topic, next, start-1, p.Cursor.Partition)}
	}
	return nil
}

// deletedUnreadError says that a position is too old for a source.
type deletedUnreadError struct{ error }

func (e deletedUnreadError) Unwrap() error { return e.error }

// checkFailure returns nil for a failure that may pass.
func (s *sourceReader) checkFailure(ctx context.Context, p *sourcePartition, cause error) error {
	at := topicPartition{p.Cursor.Topic, p.Cursor.Partition}

	switch {
	case errors.Is(cause, kerr.TopicAuthorizationFailed):
		return s.client.explain(convert(cause, at.topic, -1), access{operation: "Read"})
	case errors.Is(cause, logreader.ErrTopicGone):
		return fmt.Errorf("topic %q was deleted; %w", at.topic, errReload)
	case !errors.Is(cause, logreader.ErrTruncated):
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()

	// A fetch also fails so if a new leader has not caught up.
	logs, err := listBounds(ctx, s.client.Admin().kadm, selection{[]string{at.topic}, []int32{at.partition}}, false)
	if log, isListed := logs[at]; err == nil && isListed && log.end < p.Next {
		return projection.Brokenf("partition %d of topic %q ends at offset %d, and the table has counted it up to %d",
			at.partition, at.topic, log.end, p.Next)
	}
	return nil
}

// outage returns why a partition cannot be read, if one has failed for long. The others go on.
func (s *sourceReader) outage() error {
	for _, p := range s.partitions {
		if p.HasOutage() {
			return fmt.Errorf("partition %d of topic %q cannot be read: %w", p.Cursor.Partition, p.Cursor.Topic, p.Cursor.Failure.Err)
		}
	}
	return nil
}

// completeAt returns a time at which the sources had no record that poll has not returned.
func (s *sourceReader) completeAt() time.Time {
	earliest := time.Now()
	for _, p := range s.partitions {
		if p.CompleteAt.Before(earliest) {
			earliest = p.CompleteAt
		}
	}
	return earliest
}
