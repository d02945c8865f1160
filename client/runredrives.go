package client

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client/internal/dispatch"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/timeutil"
)

// A Run with DeadLetter and without RetryTopics may get retry topics at any time, from a redrive. The
// program has not asked for them, so no failure to read them ends it.

// retrySearchInterval is how often such a Run looks for new retry topics.
const retrySearchInterval = rules.RetrySearchSeconds * time.Second

// earlierCallsPause is the pause between two looks at the calls that a first redrive waits for.
const earlierCallsPause = 100 * time.Millisecond

// retrySearch finds and reads the retry topics that redrives create. While it reads some, a second
// goroutine searches for more; read returns only when that has ended.
type retrySearch struct {
	*runner
	// main is the dispatcher of the program's own topics.
	main *dispatch.Dispatcher
	// sources are the topics whose retry topics it still searches for.
	sources []string
	// stages are the retry topics that it has found, by name.
	stages map[string]stage
	// denial has ended the search for a source, and is not logged yet.
	denial error
}

// beginRetrySearch finds the retry topics that exist at the start, before main gets its first record.
func (r *runner) beginRetrySearch(ctx context.Context, main *dispatch.Dispatcher) *retrySearch {
	s := &retrySearch{runner: r, main: main, sources: slices.Clone(r.config.topics), stages: map[string]stage{}}
	found := s.find(ctx)
	r.sharesHandler.Store(found)
	return s
}

// readRedriven reads the retry topics that exist or come to exist, until running ends. The error is that
// of the last drain and commit.
func (s *retrySearch) readRedriven(running context.Context) error {
	for {
		if len(s.stages) == 0 && !s.waitForNew(running) {
			return nil
		}
		if !s.shareHandler(running) {
			return nil
		}

		readErr, closeErr := s.read(running)
		switch {
		case running.Err() != nil:
			return closeErr
		case s.client.isClosed():
			return nil
		case errors.Is(readErr, ErrDenied):
			s.warnOfUnreadRetries(readErr)
			return nil
		case readErr != nil:
			// A retry topic was deleted, or the cluster is away. The next search finds what is left.
			s.client.warner.warnRarely("the retry topics cannot be read now; Run goes on without them", "group", s.config.group, "err", readErr)
			clear(s.stages)
		case closeErr != nil:
			s.client.warner.warn("redriven records may be handled again", "group", s.config.group, "err", closeErr)
		}
	}
}

// shareHandler makes all later calls of the handler pass the slots and the exclusion. It waits for the
// calls that have begun without those, and returns false if ctx ends first.
func (s *retrySearch) shareHandler(ctx context.Context) bool {
	if s.sharesHandler.Load() {
		return true
	}
	s.sharesHandler.Store(true)

	sharedSince := time.Now()
	isEarlier := func(call dispatch.Unfinished) bool { return !call.Since.After(sharedSince) }
	for slices.ContainsFunc(s.main.Unfinished(), isEarlier) {
		if !timeutil.Sleep(ctx, earlierCallsPause) {
			return false
		}
	}
	return true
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
		if s.waitForNew(reading) {
			stop()
		}
	}()

	readErr = retries.read(reading)
	stop()
	<-searched
	return readErr, retries.shutDown()
}

// waitForNew searches until it finds a new retry topic. It returns false when ctx has ended, or nothing
// is left to search for or to log.
func (s *retrySearch) waitForNew(ctx context.Context) bool {
	for len(s.sources) > 0 || s.denial != nil {
		if !timeutil.Sleep(ctx, s.config.searchInterval) {
			return false
		}
		if s.find(ctx) {
			return true
		}

		// A program with the least rights has no use for a redrive before its first dead letter.
		if s.denial != nil && s.wroteLetter.Load() {
			s.warnOfUnreadRetries(s.denial)
			s.denial = nil
		}
	}
	return false
}

// find adds the retry topics that exist now, and reports whether there is a new one.
func (s *retrySearch) find(ctx context.Context) bool {
	var first []stage
	for _, source := range s.sources {
		candidate := stage{source, 1}
		if _, found := s.stages[s.topicOf(candidate)]; !found {
			first = append(first, candidate)
		}
	}

	found, denied := s.findRetryTopics(ctx, first)
	maps.Copy(s.stages, found)

	for _, candidate := range denied {
		if candidate.number > 1 {
			continue // no redrive writes there
		}
		// To ask again would only fill the brokers' log of denials.
		s.sources = slices.DeleteFunc(s.sources, func(source string) bool { return source == candidate.source })
		s.denial = s.readDenial(candidate)
	}
	return len(found) > 0
}

// findRetryTopics returns the retry topics that exist and may be read, by name, from the given stages
// on. It leaves out those among the program's own Topics, and all if the cluster does not tell now.
// denied are the stages that the program may not see, and so may not exist.
func (r *runner) findRetryTopics(ctx context.Context, candidates []stage) (found map[string]stage, denied []stage) {
	found = map[string]stage{}
	for len(candidates) > 0 {
		described := r.describeStages(ctx, candidates)

		var next []stage
		for _, s := range candidates {
			topic := described[r.topicOf(s)]
			switch {
			case topic.ErrorCode == kerr.TopicAuthorizationFailed.Code:
				denied = append(denied, s)
			case topic.ErrorCode != 0 || len(topic.Partitions) == 0:
				// It does not exist.
			case !topic.allow(kmsg.ACLOperationRead):
				r.warnOfUnreadRetries(r.readDenial(s))
			default:
				found[r.topicOf(s)] = s
				next = append(next, stage{s.source, s.number + 1})
			}
		}
		candidates = next
	}
	return found, denied
}

// describeStages asks for the topics of some stages in one request, and returns them by name.
func (r *runner) describeStages(ctx context.Context, stages []stage) map[string]rights {
	query := ops.MetadataQuery{Operations: true, Optional: true}
	for _, s := range stages {
		if name := r.topicOf(s); !slices.Contains(r.config.topics, name) {
			query.Topics = append(query.Topics, name)
		}
	}
	if len(query.Topics) == 0 {
		return nil
	}

	response, err := query.Ask(ctx, r.client.prompt())
	if err != nil {
		return nil
	}

	described := map[string]rights{}
	for name, topic := range ops.TopicsByName(response) {
		described[name] = rights(topic)
	}
	return described
}

// readDenial returns the error of a program that may not read a stage's topic.
func (r *runner) readDenial(s stage) error {
	return r.client.explain(convert(kerr.TopicAuthorizationFailed, r.topicOf(s), -1), access{operation: "Read"})
}

// warnOfUnreadRetries logs a denial that keeps redriven records from the handler.
func (r *runner) warnOfUnreadRetries(denial error) {
	r.client.warner.warnRarely("Run may not use its retry topics, and goes on without them; to get redriven records, allow it and restart",
		"group", r.config.group, "retry_group", rules.RetryGroup(r.config.group), "err", denial, "hint", Hint(denial))
}
