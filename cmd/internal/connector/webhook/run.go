package webhook

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/connector"
	"github.com/millrace/millrace/internal/timeutil"
)

const (
	// drainTimeout is how long open requests hold up a rebalance or a shutdown. The rest of
	// connector.StopWithin is for the last commit.
	drainTimeout = 8 * time.Second
	// commitInterval bounds what a crash repeats, and what the lag overstates.
	commitInterval = time.Second
	// bufferBytes bounds the records that wait. A process may run many connectors, all in an outage.
	bufferBytes = 16 << 20
	// longestOutage is no practical limit.
	longestOutage = 1_000_000 * time.Hour

	// setUpInterval is the wait for a topic that is missing, or a cluster that does not answer.
	setUpInterval = time.Second
	stateInterval = 250 * time.Millisecond
	lagInterval   = 3 * time.Second
)

// running is one call of Run.
type running struct {
	*webhook
	env    *connector.Env
	client *client.Client
	sender *sender
}

// Run implements [connector.Connector].
func (w *webhook) Run(ctx context.Context, env *connector.Env) error {
	endpoint, err := openEndpoint(w.config, env)
	if err != nil {
		return err
	}
	defer endpoint.close()

	if w.status == nil {
		w.status = newStatus(env)
	}
	c, err := env.Connect(ctx, client.WithHooks(w.status.hooks()))
	if err != nil {
		return err
	}
	defer c.Close()

	sender := &sender{
		endpoint: endpoint,
		decoder:  newDecoder(env.Registry(c), env.Log),
		status:   w.status,
		pause:    &w.pause,
		backoff:  w.backoff,
	}
	r := &running{webhook: w, env: env, client: c, sender: sender}
	return r.run(ctx)
}

// run delivers until ctx ends, and begins again after an error that time may heal.
func (r *running) run(ctx context.Context) error {
	for {
		err := r.setUpAndDeliver(ctx)
		if ctx.Err() != nil {
			return nil
		}

		mayHeal := errors.Is(err, client.ErrUnknownTopic) || client.Retryable(err) || errors.Is(err, context.DeadlineExceeded)
		if !mayHeal {
			return err
		}

		r.env.Retrying(err)
		if !timeutil.Sleep(ctx, setUpInterval) {
			return nil
		}
	}
}

func (r *running) setUpAndDeliver(ctx context.Context) error {
	admin := r.client.Admin()

	source, err := r.describeTopic(ctx, admin)
	if errors.Is(err, client.ErrUnknownTopic) {
		return missingTopicError{r.topic}
	}
	if err != nil {
		return err
	}
	r.env.ClearWarning(missingTopicWarning)

	from, err := r.begin(ctx)
	if err != nil {
		return err
	}

	if err := createLetterTopic(ctx, admin, r.config, source); err != nil {
		return err
	}
	if err := createRetryTopic(ctx, admin, r.config, source); err != nil {
		return err
	}

	return r.deliver(ctx, source, from)
}

// missingTopicError says that the connector waits for its topic. Creating it would hide a typing error.
type missingTopicError struct{ topic string }

func (e missingTopicError) Error() string {
	return fmt.Sprintf("topic %s does not exist; the connector waits until somebody creates it", e.topic)
}

func (missingTopicError) Unwrap() error { return client.ErrUnknownTopic }

// begin returns where to read the partitions that have no position. With from: end it stores a first
// position, so that whatever is produced once the connector is running is sent, also after a restart.
func (r *running) begin(ctx context.Context) (client.Position, error) {
	if !r.fromEnd {
		return client.Start(), nil
	}

	resumes, err := hasPosition(ctx, r.client.Admin(), r.config)
	if err != nil || resumes {
		return client.End(), err
	}

	first := client.End()
	if r.topicIsNew {
		// All its records are younger than the connector.
		first = client.Start()
	}

	offsets, err := r.client.Offsets(ctx, r.topic, first)
	if err != nil {
		return first, err
	}
	r.env.Log.Info("the connector has no position in its topic, and takes one", "topic", r.topic, "skips_earlier_records", !r.topicIsNew)

	if !storePosition(ctx, r.client.Admin(), r.config, offsets) {
		// Another copy is in the group, so each commits the partitions that it gets.
		return first, nil
	}
	return client.End(), nil
}

// deliver sends records until ctx ends, or the client cannot go on.
func (r *running) deliver(ctx context.Context, source client.Topic, from client.Position) error {
	watching, stopWatching := context.WithCancel(ctx)
	var watchers sync.WaitGroup
	defer watchers.Wait()
	defer stopWatching()

	watchers.Go(func() { r.watchState(watching) })
	watchers.Go(func() { r.watchCluster(watching, source) })

	err := r.client.Run(ctx, r.sender.handle,
		client.Topics(r.topic),
		client.Group(r.group()),
		client.From(from),
		client.ByKey(r.concurrency),
		client.Retry(client.Backoff{Attempts: r.attempts, First: r.backoff.first, Max: r.backoff.longest}),
		client.DeadLetter(r.letterTopic()),
		client.PauseOnOutage(longestOutage),
		client.MaxBufferedBytes(bufferBytes),
		client.CommitEvery(commitInterval),
		client.DrainTimeout(drainTimeout),
	)
	if err != nil && ctx.Err() != nil {
		r.env.Log.Warn("the connector did not stop cleanly, so some records may be sent again", "err", err)
	}
	return err
}

func (r *running) watchState(ctx context.Context) {
	for {
		r.status.publish(r.pause.left(time.Now()) > 0)
		if !timeutil.Sleep(ctx, stateInterval) {
			return
		}
	}
}

// watchCluster measures the lag, and replaces a dead-letter topic that somebody has deleted.
func (r *running) watchCluster(ctx context.Context, source client.Topic) {
	defer r.env.SetLag(-1)
	admin := r.client.Admin()

	// The first wait is short, but lets the group form.
	for wait := commitInterval; timeutil.Sleep(ctx, wait); wait = lagInterval {
		r.status.publishLag(ctx, admin, r.config)

		if r.status.lacksLetterTopic.Swap(false) {
			// If this fails, so does the next write, and the status shows that.
			_ = createLetterTopic(ctx, admin, r.config, source)
		}
	}
}
