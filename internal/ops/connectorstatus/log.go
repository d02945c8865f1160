package connectorstatus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
)

// topicsAtOnce bounds the topics that a log reads at the same time.
const topicsAtOnce = 16

// Log is the last report of each copy, as far as the topics have been read. The zero value has read nothing.
//
// The broker dates the reports, and [Log.Connectors] needs the present by the broker's clock:
//   - A reader that has just seen a report arrive passes [Log.Newest], which is exact.
//   - Any other passes its own time. If that is behind a connector's newest report, it is moved up.
//   - If it is far ahead, live copies look dead. [Log.IsQuiet] says when that may be so, and a reader that
//     can wait then looks for one more report.
type Log struct {
	// Of names the connector whose reports [Log.Update] must read, or fail. Without it, that reads all that
	// the caller may read.
	Of string

	topics map[string]*topicLog
}

// Read returns the reports that the caller may read, as they are now. The caller retries an error for which
// [IsRetriable] is true.
func Read(ctx context.Context, t ops.Transport) (*Log, error) {
	l := &Log{}
	_, err := l.Update(ctx, t)
	return l, err
}

// Add takes in the next record of a topic.
func (l *Log) Add(record *kgo.Record) { l.topic(record.Topic).add(record) }

// topic returns the part of the log for a topic, which it adds if that is new.
func (l *Log) topic(name string) *topicLog {
	if l.topics == nil {
		l.topics = map[string]*topicLog{}
	}
	if l.topics[name] == nil {
		l.topics[name] = &topicLog{name: name}
	}
	return l.topics[name]
}

// Newest returns the time of the last report by the broker's clock, or the zero time.
func (l *Log) Newest() (newest time.Time) {
	for _, topic := range l.topics {
		newest = later(newest, topic.newest)
	}
	return newest
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// IsQuiet reports whether copies that were alive at the newest report are overdue by the reader's clock.
// Either all have died, or that clock is ahead of the broker's. A further report within [Interval] shows
// the latter, and then [Log.Newest] is the time to go by.
func (l *Log) IsQuiet(reader time.Time) bool {
	newest := l.Newest()
	if reader.Sub(newest) < Expiry-2*Interval {
		// An error of this size makes no live copy look dead.
		return false
	}

	return slices.ContainsFunc(l.Connectors(newest), func(c Connector) bool { return len(c.Copies) > 0 })
}

// Update reads what was written since the last call, and reports whether there was anything.
func (l *Log) Update(ctx context.Context, t ops.Transport) (grew bool, err error) {
	names, err := l.topicsToRead(ctx, t)
	if err != nil {
		return false, fmt.Errorf("look for the reports of connectors: %w", err)
	}
	return l.updateFrom(ctx, t, names)
}

func (l *Log) topicsToRead(ctx context.Context, t ops.Transport) ([]string, error) {
	if l.Of != "" {
		shared, err := readable(ctx, t, []string{Topic})
		return append(shared, ReportsTopic(l.Of)), err
	}

	response, err := ops.MetadataQuery{AllTopics: true}.Ask(ctx, ops.AnyBroker(t))
	if err != nil {
		return nil, err
	}

	var names []string
	for _, topic := range response.Topics {
		if topic.Topic != nil && HasReports(*topic.Topic) {
			names = append(names, *topic.Topic)
		}
	}
	return readable(ctx, t, names)
}

// readable returns those of some topics that the caller may read. It leaves no denial on record, since
// nobody is to be advised to grant a right on the reports of others.
func readable(ctx context.Context, t ops.Transport, names []string) (allowed []string, err error) {
	if len(names) == 0 {
		return nil, nil
	}

	response, err := ops.MetadataQuery{Topics: names, Operations: true, Optional: true}.Ask(ctx, ops.AnyBroker(t))
	if err != nil {
		return nil, err
	}

	for _, topic := range response.Topics {
		switch err := kerr.ErrorForCode(topic.ErrorCode); {
		case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.TopicAuthorizationFailed):
			// It has no reports for this caller.
		case err != nil:
			return nil, err
		case topic.Topic != nil && ops.Operations(topic.AuthorizedOperations).Allow(kmsg.ACLOperationRead):
			allowed = append(allowed, *topic.Topic)
		}
	}
	return allowed, nil
}

// updateFrom is [Log.Update] for the given topics. It forgets all others.
func (l *Log) updateFrom(ctx context.Context, t ops.Transport, names []string) (grew bool, err error) {
	maps.DeleteFunc(l.topics, func(name string, _ *topicLog) bool { return !slices.Contains(names, name) })

	grown := make([]bool, len(names))
	failures := make([]error, len(names))
	turns := make(chan struct{}, topicsAtOnce)
	var readers sync.WaitGroup

	for i, name := range names {
		topic := l.topic(name)
		turns <- struct{}{}
		readers.Go(func() {
			defer func() { <-turns }()

			grew, err := topic.update(ctx, t)
			grown[i] = grew
			if err != nil {
				failures[i] = fmt.Errorf("read %s: %w", name, err)
			}
		})
	}

	readers.Wait()
	return slices.Contains(grown, true), cmp.Or(failures...)
}
