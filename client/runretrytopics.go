package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
)

const (
	// retryRetention is how long a retry topic keeps a record after it is due, at least.
	retryRetention = 7 * 24 * time.Hour
	// forwardOverhead is room for the headers that a record gains in a retry topic.
	forwardOverhead = 4 << 10
)

// RetryTopic is the name of a group's nth retry topic for a topic, counted from 1:
// TOPIC.GROUP.retry.N. A record that someone else writes to it is handled as one of TOPIC, with no
// delay of its own; it still waits for the earlier records of its partition or key.
//
// The topic a.b with the group c has the same retry topics as a with b.c, so use only one pair.
func RetryTopic(topic, group string, n int) string {
	return rules.RetryTopic(topic, group, n)
}

// stage is a retry topic.
type stage struct {
	source string // the topic whose records it delays
	number int    // from 1
}

// delayed is a record as the handler gets it, and what its retry topic knows of it.
type delayed struct {
	record   *Record
	stage    int // 0 if it is read from its own topic
	attempts int // that failed in earlier topics
	due      time.Time
}

// unwrap undoes newForward. It takes only the last header of each name: a record that was a dead
// letter before has its own, too.
func (s stage) unwrap(r *Record) delayed {
	record := *r
	record.Topic, record.Headers = s.source, slices.Clone(r.Headers)
	take := func(name string) (n int64, isNumber bool) {
		for i, h := range slices.Backward(record.Headers) {
			if h.Key == name {
				record.Headers = slices.Delete(record.Headers, i, i+1)
				n, err := strconv.ParseInt(string(h.Value), 10, 64)
				return n, err == nil && n >= 0
			}
		}
		return 0, false
	}
	d := delayed{record: &record, stage: s.number}
	take(HeaderErrorTopic)
	take(HeaderErrorGroup)
	take(HeaderErrorMessage)
	if n, ok := take(HeaderErrorPartition); ok && n <= math.MaxInt32 {
		record.Partition = int32(n)
	}
	if n, ok := take(HeaderErrorOffset); ok {
		record.Offset = n
	}
	if n, ok := take(HeaderErrorDeliveryCount); ok && n <= math.MaxInt32 {
		d.attempts = int(n)
	}
	if n, ok := take(headerRetryDue); ok {
		d.due = time.UnixMilli(n)
	}
	if n, ok := take(headerRetryTimestamp); ok {
		record.Timestamp = time.UnixMilli(n)
	}
	if len(record.Headers) == 0 {
		record.Headers = nil
	}
	return d
}

// retrySubscription reads all retry topics, from their start.
func (r *runner) retrySubscription() subscribeConfig {
	cfg := r.config.subscribeConfig
	cfg.topics, cfg.group, cfg.from = slices.Sorted(maps.Keys(r.stages)), cfg.group+".retry", Start()
	cfg.warnings = nil // the other subscription logs them
	return cfg
}

// checkDeadLetter fails if the dead-letter topic is missing, or would lose records.
func (r *runner) checkDeadLetter(ctx context.Context) error {
	topic := r.config.deadLetter
	if topic == "" {
		return nil
	}
	if err := r.client.checkWritable(ctx, topic); err != nil { // or the first failed record would stop its partition
		return fmt.Errorf("DeadLetter: %w", err)
	}
	if _, err := r.client.Admin().Describe(ctx, topic); errors.Is(err, ErrUnknownTopic) {
		return fmt.Errorf("DeadLetter: %w; %s", err, forwardHint(topic, err))
	} else if err != nil {
		return fmt.Errorf("DeadLetter: %w", err)
	}
	if err := r.checkKeeps(ctx, topic, 0); err != nil {
		return fmt.Errorf("DeadLetter: %w", err)
	}
	r.client.Admin().warnOfExpiry(ctx, topic)
	return nil
}

// checkKeeps fails if the topic may drop a record before the delay is over.
func (r *runner) checkKeeps(ctx context.Context, topic string, delay time.Duration) error {
	configs, err := r.configs(ctx, topic)
	if err != nil {
		return err
	}
	if protocol.IsTrue(configs, protocol.KeyedKey) {
		return fmt.Errorf("topic %q is keyed, so it cannot take failed records; use an ordinary topic", topic)
	}
	if strings.Contains(configs[protocol.CleanupPolicyKey], "compact") {
		return fmt.Errorf("topic %q is compacted, so it would keep only the last failed record of each key; set its cleanup.policy to delete", topic)
	}
	if ms, err := strconv.ParseInt(configs[protocol.RetentionMsKey], 10, 64); err == nil && ms >= 0 && ms <= delay.Milliseconds() {
		return fmt.Errorf("topic %q has retention.ms=%d, so it would delete records before they are handled; raise that", topic, ms)
	}
	return nil
}

// configs returns the topic's configuration, or none if the program may not see it.
func (r *runner) configs(ctx context.Context, topic string) (map[string]string, error) {
	configs, err := retry(ctx, func(ctx context.Context) (map[string]string, error) { return r.client.Admin().Configs(ctx, topic) })
	if errors.Is(err, ErrDenied) {
		return nil, nil
	}
	return configs, err
}

// prepareRetryTopics creates the retry topics that are missing, and returns all by name. That
// includes those left from a run with more delays, which may still hold records.
func (r *runner) prepareRetryTopics(ctx context.Context) (map[string]stage, error) {
	if r.config.group == "" || r.config.until != nil {
		return nil, nil
	}
	stages := map[string]stage{}
	var next []stage
	for _, source := range r.config.topics {
		for i, delay := range r.config.delays {
			name := RetryTopic(source, r.config.group, i+1)
			if err := r.ensureRetryTopic(ctx, name, source, delay); err != nil {
				return nil, fmt.Errorf("RetryTopics: %w", err)
			}
			if err := r.client.checkWritable(ctx, name); err != nil {
				return nil, fmt.Errorf("RetryTopics: %w", err)
			}
			stages[name] = stage{source, i + 1}
		}
		next = append(next, stage{source, len(r.config.delays) + 1})
	}
	for len(next) > 0 {
		next = r.existing(ctx, next)
		for i, s := range next {
			stages[RetryTopic(s.source, r.config.group, s.number)] = s
			next[i].number++
		}
	}
	if len(stages) == 0 {
		return nil, nil
	}
	return stages, nil
}

// existing returns the stages whose topic exists and is not one that the program reads itself. What
// cannot be asked now is found at the next start.
func (r *runner) existing(ctx context.Context, stages []stage) []stage {
	var names []string
	for _, s := range stages {
		names = append(names, RetryTopic(s.source, r.config.group, s.number))
	}
	topics, _ := r.client.Admin().kadm.ListTopics(fresh(ctx), names...)
	return slices.DeleteFunc(stages, func(s stage) bool {
		name := RetryTopic(s.source, r.config.group, s.number)
		topic, listed := topics[name]
		return !listed || topic.Err != nil || slices.Contains(r.config.topics, name)
	})
}

func (r *runner) ensureRetryTopic(ctx context.Context, name, source string, delay time.Duration) error {
	admin := r.client.Admin()
	like, err := admin.Describe(ctx, source)
	if err != nil {
		return r.client.explain(err, access{operation: "Read"})
	}
	configs, err := r.configs(ctx, source)
	if err != nil {
		return err
	}
	spec := TopicSpec{Name: name, Partitions: len(like.Partitions), Replicas: like.Replicas(), Configs: map[string]string{
		protocol.CleanupPolicyKey: "delete", protocol.RetentionBytesKey: "-1",
		protocol.RetentionMsKey: retryRetentionMs(configs[protocol.RetentionMsKey], delay),
	}}
	if limit, err := strconv.ParseInt(configs[protocol.MaxMessageBytesKey], 10, 32); err == nil {
		spec.Configs[protocol.MaxMessageBytesKey] = strconv.FormatInt(min(limit+forwardOverhead, math.MaxInt32), 10)
	}
	_, err = retry(ctx, func(ctx context.Context) (struct{}, error) { return struct{}{}, admin.Create(ctx, spec) })
	err = r.client.explain(err, access{operation: "Create"})
	if err == nil {
		return nil
	}
	// Another member may have created it, or someone with the right to.
	if _, missing := admin.Describe(ctx, name); missing != nil {
		return fmt.Errorf("retry topic %q: %w", name, err)
	}
	return r.checkKeeps(ctx, name, delay)
}

// retryRetentionMs keeps a due record as long as its source would, so that an outage of the program
// which the source outlasts costs no retries. source is empty if it is not known.
func retryRetentionMs(source string, delay time.Duration) string {
	ms, _ := strconv.ParseInt(source, 10, 64)
	if ms < 0 || ms > math.MaxInt64-delay.Milliseconds() {
		return "-1"
	}
	return strconv.FormatInt(delay.Milliseconds()+max(ms, retryRetention.Milliseconds()), 10)
}
