package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client/internal/dispatch"
)

// rebalanceTimeout is franz-go's. A long DrainTimeout extends it.
const rebalanceTimeout = time.Minute

// largestFetch bounds a fetch response before decompression, however much room there is.
const largestFetch = 16 << 20

// Subscribe begins to read topics. A topic or partition that does not exist is an
// error that matches [ErrUnknownTopic]. The subscription has connections of its
// own; close it when its loop is done, at the latest the client's Close does.
//
// What it has fetched ahead of the loop takes at most 64 MiB of memory once decompressed, plus one
// batch for each broker.
func (c *Client) Subscribe(ctx context.Context, options ...SubscribeOption) (*Subscription, error) {
	return awaited(ctx, c, "Subscribe", func() (*Subscription, error) { return c.trySubscribe(ctx, options) })
}

// trySubscribe is one attempt of Subscribe.
func (c *Client) trySubscribe(ctx context.Context, options []SubscribeOption) (*Subscription, error) {
	cfg := defaultSubscribeConfig()
	for _, o := range options {
		if o != nil {
			o.applySubscribe(&cfg)
		}
	}
	if err := errors.Join(cfg.faults()...); err != nil {
		return nil, fmt.Errorf("subscribe: %w", err)
	}
	if cfg.has("FinishManually") && cfg.group != "" {
		return c.subscribe(ctx, cfg, dispatch.NewLedger())
	}
	if cfg.has("DrainTimeout") {
		cfg.warnings = append(cfg.warnings, "DrainTimeout has no effect on a loop without FinishManually and Group")
	}
	return c.subscribe(ctx, cfg, nil)
}

// subscribe takes valid options, and a tracker unless the records finish in order.
func (c *Client) subscribe(ctx context.Context, cfg subscribeConfig, t tracker, own ...kgo.Opt) (*Subscription, error) {
	if c.isClosed() {
		return nil, ErrClosed
	}
	for _, mistake := range cfg.mistakes() {
		c.warner.warn(mistake, "topics", cfg.topics, "group", cfg.group)
	}
	s := newSubscription(c, cfg, t)
	opts := append(c.config.base(), kgo.WithContext(s.committing(s.life)))
	if cfg.committed {
		opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	opts = append(opts, kgo.FetchMaxBytes(largestFetch))
	opts = append(opts, s.fetches.Options()...)
	opts = append(opts, own...)
	opts = append(opts, kgo.KeepControlRecords()) // they move the position, too
	if cfg.has("ConsumerProtocol") {
		// franz-go would use the classic protocol without saying so.
		if err := c.require(ctx, kmsg.ConsumerGroupHeartbeat, "groups of KIP-848"); err != nil {
			return nil, fmt.Errorf("subscribe: ConsumerProtocol: %w", err)
		}
		if err := c.setGroupSession(ctx, &cfg); err != nil {
			return nil, fmt.Errorf("subscribe: SessionTimeout(%s): %w", cfg.session, err)
		}
		opts = append(opts, kgo.ServerSideBalancer())
	}
	c.settle(ctx)
	plan, err := c.plan(ctx, &cfg, s)
	if err != nil {
		return nil, fmt.Errorf("subscribe: %w", c.explainSubscribe(ctx, err, &cfg))
	}

	usualBackoff := c.kgo.OptValue(kgo.RetryBackoffFn).(func(int) time.Duration)
	opts = append(opts, plan...)
	opts = append(opts, c.config.extra...)
	opts = append(opts, s.fetches.RetryBackoff(usualBackoff))
	opts = append(opts, cfg.extra...)
	if cfg.group != "" {
		// The group's leader finds added partitions in the metadata. franz-go rejects this age if the
		// program has set a higher minimum.
		if sooner := append([]kgo.Opt{kgo.MetadataMaxAge(growthInterval)}, opts...); kgo.ValidateOpts(sooner...) == nil {
			opts = sooner
		}
		if opts, err = c.withSession(ctx, &cfg, opts); err != nil {
			return nil, fmt.Errorf("subscribe: SessionTimeout(%s): %w", cfg.session, err)
		}
	}
	if s.kgo, err = c.dialer.newClient(opts...); err != nil {
		return nil, fmt.Errorf("subscribe: %w", err)
	}
	s.fetches.Attach(s.kgo)
	close(s.opened)
	if cfg.group != "" {
		s.keepLease()
	}
	if t != nil {
		s.tracking.Go(s.track)
	}
	if s.exact != nil {
		s.tracking.Go(func() { s.exact.keepCommitting(s) })
	}
	if !c.register(s) {
		s.beginClosing()
		s.tracking.Wait()
		s.kgo.Close()
		return nil, ErrClosed
	}
	s.watchJoin()
	return s, nil
}

// plan looks up what is to be read and gives the options for it. It also fills
// the subscription's horizon, if it has one.
func (c *Client) plan(ctx context.Context, cfg *subscribeConfig, s *Subscription) ([]kgo.Opt, error) {
	adm, of := kadm.NewClient(c.kgo), selection{cfg.topics, cfg.partitions}
	topics, err := describeTopics(ctx, adm, cfg.topics)
	if err != nil {
		return nil, err
	}
	for name, detail := range topics {
		s.topicIDs[name] = toTopic(detail).ID
	}
	if cfg.group != "" && cfg.until == nil { // a partition without a leader keeps no member away
		if cfg.from == End() {
			s.startAt(ctx, adm, listGroupStart(ctx, adm, topics, cfg.committed))
		}
		return cfg.groupOptions(s, nil), nil
	}
	within, err := listBounds(ctx, adm, of, cfg.committed)
	if err != nil {
		return nil, err
	}
	if within, err = cfg.selected(within); err != nil {
		return nil, err
	}
	var opts []kgo.Opt
	if cfg.until != nil {
		ends, err := c.resolveRecords(ctx, *cfg.until, within, of, cfg.committed)
		if err != nil {
			return nil, err
		}
		begins := make(map[topicPartition]int64, len(within))
		for tp, b := range within {
			ends[tp] = min(ends[tp], b.end) // an open transaction is not waited for
			begins[tp] = b.start
			if cfg.from == End() {
				begins[tp] = b.end
			}
		}
		s.horizon = newHorizon(ends, begins)
		opts = append(opts, kgo.WithHooks(&s.stalled))
	}
	if cfg.group != "" {
		if cfg.from == End() {
			s.startAt(ctx, adm, &groupStart{ends: s.horizon.begins})
		}
		return append(opts, cfg.groupOptions(s, within)...), nil
	}
	from, err := c.resolveRecords(ctx, cfg.from, within, of, cfg.committed)
	if err != nil {
		return nil, err
	}
	for tp, offset := range from {
		s.owned[tp], s.next[tp] = struct{}{}, offset
	}
	if s.horizon != nil {
		if backwards(from, s.horizon.ends) {
			c.warner.warn("From lies after Until, so nothing is read", "topics", cfg.topics)
		}
		s.horizon.assign(from)
	}
	return append(opts, kgo.ConsumePartitions(kgoOffsets(from))), nil
}

// backwards reports whether no partition has anything to read, and one begins after its end.
func backwards(from, until map[topicPartition]int64) (after bool) {
	for tp, begin := range from {
		if begin < until[tp] {
			return false
		}
		after = after || begin > until[tp]
	}
	return after
}

// startAt sets where a member with From(End()) starts.
func (s *Subscription) startAt(ctx context.Context, adm *kadm.Client, start *groupStart) {
	ids := maps.Clone(s.topicIDs)
	start.recreated = func(topic string) bool {
		now, err := s.client.Admin().Describe(s.life, topic)
		return err == nil && now.ID != ids[topic]
	}
	s.start = start
	start.resume(ctx, adm, s.config.group, s.config.commitEvery > 0)
}

// describeTopics fails if one of the topics is not there.
func describeTopics(ctx context.Context, adm *kadm.Client, topics []string) (kadm.TopicDetails, error) {
	return retry(ctx, func(ctx context.Context) (kadm.TopicDetails, error) {
		details, err := abandoning(ctx, func() (kadm.TopicDetails, error) { return adm.ListTopics(fresh(ctx), topics...) })
		if err != nil {
			return nil, convert(err, "", -1)
		}
		for _, d := range details.Sorted() {
			if d.Err != nil {
				return nil, convert(d.Err, d.Topic, -1)
			}
		}
		return details, nil
	})
}

// selected leaves what the options ask for; what does not exist is an error.
func (c *subscribeConfig) selected(within map[topicPartition]bounds) (map[topicPartition]bounds, error) {
	if len(c.partitions) == 0 {
		return within, nil
	}
	chosen := map[topicPartition]bounds{}
	for _, topic := range c.topics {
		for _, p := range c.partitions {
			tp := topicPartition{topic, p}
			b, ok := within[tp]
			if !ok {
				return nil, unknownPartition(topic, p)
			}
			chosen[tp] = b
		}
	}
	return chosen, nil
}

// groupOptions make the connection a member. Rebalances are blocked while
// records are taken over from a poll, and after that between two turns of the
// loop only (see Subscription.turn).
func (c *subscribeConfig) groupOptions(s *Subscription, within map[topicPartition]bounds) []kgo.Opt {
	interval := c.commitEvery
	if interval == 0 {
		interval = manualInterval
	}
	opts := []kgo.Opt{
		kgo.ConsumerGroup(c.group),
		kgo.ConsumeTopics(c.topics...),
		kgo.WithHooks(&s.protocol),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), // for a committed offset outside the log
		kgo.BlockRebalanceOnPoll(),
		kgo.RebalanceTimeout(max(rebalanceTimeout, c.drainTimeout+rebalanceTimeout/2)),
		kgo.AutoCommitMarks(),
		kgo.AutoCommitInterval(interval),
		kgo.AutoCommitCallback(func(_ *kgo.Client, asked *kmsg.OffsetCommitRequest, answer *kmsg.OffsetCommitResponse, err error) {
			s.autoCommitted(commitError(asked, answer, err))
		}),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, added map[string][]int32) { s.assigned(added) }),
		kgo.OnPartitionsRevoked(func(ctx context.Context, _ *kgo.Client, gone map[string][]int32) { s.revoked(ctx, gone) }),
		kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, gone map[string][]int32) { s.lost(gone) }),
	}
	if c.from == End() {
		opts = append(opts, kgo.ConsumeStartOffset(kgo.NewOffset().AtEnd()))
	}
	if c.ofRun {
		// Other members leave the marks alone: one may be an operator's, who only looks at a record.
		opts = append(opts, kgo.OnOffsetsFetched(func(_ context.Context, _ *kgo.Client, fetched *kmsg.OffsetFetchResponse) error {
			s.compareRunMarks(fetched)
			return nil
		}))
	}
	return append(opts, kgo.AdjustFetchOffsetsFn(func(ctx context.Context, assigned map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
		if s.start != nil && s.start.metadata.Load() == nil { // the coordinator was away during Subscribe
			<-s.opened
			s.start.resume(ctx, kadm.NewClient(s.kgo), c.group, false)
		}
		s.renewRunMarks(ctx, assigned)
		if s.start != nil {
			if starts := s.start.apply(assigned); len(starts) > 0 && c.commitEvery > 0 {
				<-s.opened
				limited, cancel := context.WithTimeout(ctx, coordinatorWait)
				defer cancel()
				s.autoCommitted(Typed(s.kgo.CommitRecords(limited, starts...)))
			}
		}
		if at := s.startingAt(assigned, within); s.horizon != nil {
			s.lease.unlessExpired(func() { s.horizon.assign(at) })
		}
		return assigned, nil
	}))
}

// startingAt notes and returns where a member begins in the partitions it was given. within is nil
// without Until.
func (s *Subscription) startingAt(assigned map[string]map[int32]kgo.Offset, within map[topicPartition]bounds) map[topicPartition]int64 {
	at := map[topicPartition]int64{}
	for topic, partitions := range assigned {
		for partition, offset := range partitions {
			tp := topicPartition{topic, partition}
			position := offset.EpochOffset().Offset
			s.expect(tp, position)
			s.reportGap(tp, within[tp].start) // no record may be left that would show it
			at[tp] = max(position, within[tp].start)
		}
	}
	return at
}

func kgoOffsets(offsets map[topicPartition]int64) map[string]map[int32]kgo.Offset {
	all := map[string]map[int32]kgo.Offset{}
	for tp, offset := range offsets {
		if all[tp.topic] == nil {
			all[tp.topic] = map[int32]kgo.Offset{}
		}
		all[tp.topic][tp.partition] = kgo.NewOffset().At(offset)
	}
	return all
}
