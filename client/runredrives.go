package client

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/timeutil"
)

// A Run without RetryTopics may have retry topics all the same: a redrive creates them at any time,
// and an earlier version of the program may have left some. The program has not asked for them, so
// no failure to read them ends it.

// retrySearchInterval is how often a Run with DeadLetter looks for new retry topics.
const retrySearchInterval = 10 * time.Second

// retrySearch finds the retry topics of a Run without RetryTopics. One goroutine at a time uses it.
type retrySearch struct {
	*runner
	// sources are the topics whose retry topics it still looks for.
	sources []string
	// stages are the retry topics that it has found, by name.
	stages map[string]stage
}

// readFoundRetryTopics reads the retry topics that exist or come to exist, until running ends. The
// error is that of the last drain and commit.
func (r *runner) readFoundRetryTopics(running context.Context) error {
	search := &retrySearch{runner: r, sources: slices.Clone(r.config.topics), stages: map[string]stage{}}
	search.look(running)

	for len(search.stages) > 0 || search.awaitMore(running) {
		readErr, closeErr := search.read(running)
		switch {
		case running.Err() != nil:
			return closeErr
		case r.client.isClosed():
			return nil
		case errors.Is(readErr, ErrDenied):
			r.warnOfUnreadRetries(readErr)
			return nil
		case readErr != nil:
			// A retry topic was deleted, or the cluster is away. The next look finds what is left.
			r.client.warner.warnRarely("the retry topics cannot be read now; Run goes on without them", "group", r.config.group, "err", readErr)
			clear(search.stages)
		}
	}
	return nil
}

// read handles the records of the topics found so far, until there are more or running ends.
func (s *retrySearch) read(running context.Context) (readErr, closeErr error) {
	retries, err := s.openRetryReader(running, maps.Clone(s.stages))
	if err != nil {
		return err, nil
	}

	reading, stop := context.WithCancel(running)
	searched := make(chan struct{})
	go func() {
		defer close(searched)
		if s.awaitMore(reading) {
			stop()
		}
	}()

	readErr = retries.read(reading)
	stop()
	<-searched
	return readErr, retries.shutDown()
}

// awaitMore looks again and again until it finds a new retry topic. It returns false when ctx has
// ended, or no redrive can bring one.
func (s *retrySearch) awaitMore(ctx context.Context) bool {
	if s.config.deadLetter == "" {
		return false
	}

	for len(s.sources) > 0 && timeutil.Sleep(ctx, s.config.searchInterval) {
		if s.look(ctx) {
			return true
		}
	}
	return false
}

// look adds the retry topics that exist now, and reports whether there is a new one.
func (s *retrySearch) look(ctx context.Context) bool {
	var first []stage
	for _, source := range s.sources {
		candidate := stage{source, 1}
		if _, found := s.stages[s.topicOf(candidate)]; !found {
			first = append(first, candidate)
		}
	}

	found, barred := s.findRetryTopics(ctx, first)
	maps.Copy(s.stages, found)

	// To ask again would only fill the brokers' log of denials.
	s.sources = slices.DeleteFunc(s.sources, func(source string) bool { return slices.Contains(barred, source) })
	return len(found) > 0
}

// findRetryTopics returns the retry topics that exist and may be read, by name, from the given stages
// on. barred has each source for whose first retry topic the cluster has a lasting refusal.
func (r *runner) findRetryTopics(ctx context.Context, candidates []stage) (found map[string]stage, barred []string) {
	found = map[string]stage{}
	for _, s := range candidates {
		state := r.checkRetryTopic(ctx, s)
		if state == retryTopicBarred && s.number == 1 {
			barred = append(barred, s.source)
		}

		for state == retryTopicReadable {
			found[r.topicOf(s)] = s
			s.number++
			state = r.checkRetryTopic(ctx, s)
		}
	}
	return found, barred
}

// retryTopicState is what a look for a retry topic has found.
type retryTopicState int

const (
	retryTopicAbsent retryTopicState = iota // or the cluster does not tell now
	retryTopicReadable
	retryTopicBarred // it is denied, has an invalid name, or is among the program's own Topics
)

// checkRetryTopic asks the cluster about a stage's topic, and warns of a denial that may hide records.
func (r *runner) checkRetryTopic(ctx context.Context, s stage) retryTopicState {
	name := r.topicOf(s)
	if slices.Contains(r.config.topics, name) {
		return retryTopicBarred
	}

	rights := r.client.rightsOn(ctx, name)
	exists := rights.ErrorCode == 0 && len(rights.Partitions) > 0
	takesRedrives := s.number == 1 && r.config.deadLetter != ""
	switch {
	case !rights.allow(kmsg.ACLOperationRead):
		if exists || takesRedrives {
			r.warnOfUnreadRetries(r.client.explain(convert(kerr.TopicAuthorizationFailed, name, -1), access{operation: "Read"}))
		}
		return retryTopicBarred
	case rights.ErrorCode == kerr.InvalidTopicException.Code:
		return retryTopicBarred
	case exists:
		return retryTopicReadable
	}
	return retryTopicAbsent
}

// warnOfUnreadRetries logs a denial that keeps redriven records from the handler.
func (r *runner) warnOfUnreadRetries(denial error) {
	r.client.warner.warn("Run may not read its retry topics, and goes on without them; to get redriven records, allow it and restart",
		"group", r.config.group, "retry_group", rules.RetryGroup(r.config.group), "err", denial, "hint", Hint(denial))
}
