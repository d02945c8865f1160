package connectorstatus

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
)

const pageBytes = 1 << 20

// topicLog is the last report of each copy in one topic, as far as that has been read.
type topicLog struct {
	name    string
	reports map[string]Report // by the record's key
	newest  time.Time         // of the last report

	topicID [16]byte
	next    int64
	// currentAt is when the log was last at the end of the topic, or else when it began to read.
	currentAt time.Time
}

// add takes in the next record. One that is no report only removes what had its key.
func (l *topicLog) add(record *kgo.Record) {
	report, ok := decode(record)
	if !ok {
		delete(l.reports, string(record.Key))
		return
	}

	if l.reports == nil {
		l.reports = map[string]Report{}
	}
	l.reports[string(record.Key)] = report
	l.newest = report.Time
}

// mayMissTombstones reports whether compaction may have removed one that the log has not read.
func (l *topicLog) mayMissTombstones() bool { return time.Since(l.currentAt) > tombstoneRetention/2 }

// update reads what was written since the last call, and reports whether there was anything.
func (l *topicLog) update(ctx context.Context, t ops.Transport) (grew bool, err error) {
	topicID, leader, err := locate(ctx, t, l.name)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		// The connector has not run yet, or was deleted.
		*l = topicLog{name: l.name}
		return false, nil
	}
	if err != nil {
		return false, err
	}

	start, err := listOffset(ctx, leader, l.name, ops.LogStart)
	if err != nil {
		return false, err
	}
	end, err := listOffset(ctx, leader, l.name, ops.HighWatermark)
	if err != nil {
		return false, err
	}

	if topicID != l.topicID || l.next < start || l.next > end || l.mayMissTombstones() {
		// This is the first call, or what was read may have been deleted since.
		*l = topicLog{name: l.name, topicID: topicID, next: start, currentAt: time.Now()}
	}

	grew = l.next < end
	for l.next < end {
		if err := l.readPage(ctx, leader); err != nil {
			return false, err
		}
	}

	l.currentAt = time.Now()
	return grew, nil
}

func (l *topicLog) readPage(ctx context.Context, leader kmsg.Requestor) error {
	fetch := ops.Fetch{Reads: []ops.Read{{Topic: l.name, TopicID: l.topicID, Offset: l.next}}, PartitionBytes: pageBytes}
	fetched, err := fetch.Send(ctx, leader)
	if err != nil {
		return err
	}

	records, next, err := fetched.Pages[0].Records()
	if err != nil {
		return err
	}
	if next <= l.next {
		// A new leader does not serve all committed records at once.
		return kerr.OffsetNotAvailable
	}

	for _, record := range records {
		record.Topic = l.name
		l.add(record)
	}
	l.next = next
	return nil
}

// locate returns the topic's ID, and the leader of the partition that has the reports.
func locate(ctx context.Context, t ops.Transport, name string) (topicID [16]byte, leader kmsg.Requestor, err error) {
	response, err := ops.MetadataQuery{Topics: []string{name}}.Ask(ctx, ops.AnyBroker(t))
	if err != nil {
		return topicID, nil, err
	}

	for _, topic := range response.Topics {
		if err := kerr.ErrorForCode(topic.ErrorCode); err != nil {
			return topicID, nil, err
		}

		for _, p := range topic.Partitions {
			if p.Partition != 0 || p.Leader < 0 {
				continue
			}
			send := func(ctx context.Context, r kmsg.Request) (kmsg.Response, error) {
				return t.RequestBroker(ctx, p.Leader, r)
			}
			return topic.TopicID, ops.RequestorFunc(send), nil
		}
	}
	return topicID, nil, kerr.LeaderNotAvailable
}

func listOffset(ctx context.Context, leader kmsg.Requestor, topic string, lookup ops.Lookup) (int64, error) {
	listed := ops.OffsetsQuery{Lookup: lookup, Partitions: []ops.Partition{{Topic: topic}}}.Ask(ctx, leader)[0]
	return listed.Offset, listed.Err
}
