package webhook

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/connector"
)

// The counters.
const (
	deliveredCounter = "delivered"
	failuresCounter  = "failures"
	lettersCounter   = "dead_letters"
	skippedCounter   = "skipped"
)

// The subjects of warnings.
const (
	gapWarning          = "gap"
	missingTopicWarning = "missing topic"
	earlierTopicWarning = "earlier topic"
)

// gapWarningLife is how long the warning of a gap stays. Nothing can fix a gap, and so end the warning.
const gapWarningLife = 24 * time.Hour

func counters() []connector.Counter {
	return []connector.Counter{
		{Name: deliveredCounter, Help: "Requests that the endpoint answered with 2xx."},
		{Name: failuresCounter, Help: "Tries to send a record that did not deliver it."},
		{Name: lettersCounter, Help: "Records that became dead letters."},
		{Name: skippedCounter, Help: "Offsets that were deleted before the connector read them."},
	}
}

// status collects what workers and hooks notice, and tells the runner at intervals. If each request changed
// the state, an endpoint that fails now and then would flood the log and the reports.
type status struct {
	env *connector.Env

	delivered *atomic.Int64
	failing   atomic.Bool // no record has been finished since the last failure
	lastError atomic.Pointer[error]
	lastGap   atomic.Pointer[time.Time]

	lacksLetterTopic atomic.Bool
	published        *error // the last error that the runner has; only publish uses it
}

func newStatus(env *connector.Env) *status {
	return &status{env: env, delivered: env.Counter(deliveredCounter)}
}

// hooks returns those of the connector's client.
func (s *status) hooks() client.Hooks {
	return client.Hooks{Gap: s.noteGap, Produced: s.noteWrite, Forwarded: s.noteLetter, Rebalanced: s.noteRebalance}
}

func (s *status) noteDelivery() {
	s.delivered.Add(1)
	s.failing.Store(false)
}

func (s *status) noteFailure(cause error) {
	s.env.Counter(failuresCounter).Add(1)
	s.lastError.Store(&cause)
	s.failing.Store(true)
}

func (s *status) noteLetter(client.Forward) {
	s.env.Counter(lettersCounter).Add(1)
	s.failing.Store(false)
}

// noteWrite looks at the write of a dead letter, which Run repeats until it succeeds.
func (s *status) noteWrite(ctx context.Context, event client.ProduceEvent) {
	if event.Err == nil || ctx.Err() != nil {
		return
	}

	if errors.Is(event.Err, client.ErrUnknownTopic) {
		s.lacksLetterTopic.Store(true)
	}
	s.noteFailure(fmt.Errorf("a dead letter cannot be written: %w", event.Err))
}

// noteRebalance forgets a failure when partitions go, since the record that fails may go with them.
func (s *status) noteRebalance(event client.RebalanceEvent) {
	if len(event.Revoked) > 0 || len(event.Lost) > 0 {
		s.failing.Store(false)
	}
}

func (s *status) noteGap(gap client.GapEvent) {
	if gap.Recreated {
		// The client logs that, and reads the new topic from its start.
		return
	}

	total := s.env.Counter(skippedCounter).Add(gap.To - gap.From)
	s.lastGap.Store(new(time.Now()))
	s.env.Warn(gapWarning, fmt.Sprintf("offsets %d to %d of topic %s partition %d were deleted before they were sent; this copy has skipped %d in all",
		gap.From, gap.To-1, gap.Topic, gap.Partition, total))
}

// publish sets the connector's state and its last error.
func (s *status) publish(isPaused bool) {
	isRetrying := isPaused || s.failing.Load()
	lastError := s.lastError.Load()

	if lastError != s.published {
		s.published = lastError
		s.env.NoteError(*lastError)
	}

	if isRetrying && lastError != nil {
		s.env.Retrying(*lastError)
	} else {
		s.env.Running()
	}

	if at := s.lastGap.Load(); at != nil && time.Since(*at) > gapWarningLife {
		s.env.ClearWarning(gapWarning)
	}
}

// publishLag asks the cluster how far the connector's groups are behind.
func (s *status) publishLag(ctx context.Context, admin *client.Admin, c config) {
	// A group that is missing or fails is not in the result.
	groups, _ := admin.Lag(ctx, c.group(), c.retryGroup())
	s.env.SetLag(lagOf(groups, c))

	earlier := earlierTopics(groups, c)
	if len(earlier) == 0 {
		s.env.ClearWarning(earlierTopicWarning)
		return
	}

	s.env.Warn(earlierTopicWarning, fmt.Sprintf("the connector no longer reads %s, so neither its records nor its redriven dead letters are sent; "+
		"if that is meant, run: millrace group offset-delete %s %s", strings.Join(earlier, ", "), c.group(), strings.Join(earlier, " ")))
}

// lagOf returns the age of the oldest record that waits, or -1 if that is not known.
func lagOf(groups []client.GroupLag, c config) time.Duration {
	const unknown = -1

	var lag time.Duration
	readsTopic := false
	for _, group := range groups {
		for _, p := range group.Partitions {
			if p.Topic != c.topic && p.Topic != c.retryTopic() {
				continue
			}
			if p.Time < 0 {
				return unknown
			}

			lag = max(lag, p.Time)
			readsTopic = readsTopic || p.Topic == c.topic
		}
	}

	if !readsTopic {
		return unknown
	}
	return lag
}

// earlierTopics returns those in which the connector has a position because the file once named them.
func earlierTopics(groups []client.GroupLag, c config) (topics []string) {
	for _, group := range groups {
		for _, p := range group.Partitions {
			if group.Name == c.group() && p.Topic != c.topic && !slices.Contains(topics, p.Topic) {
				topics = append(topics, p.Topic)
			}
		}
	}
	return topics
}
