package copier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// scene copies the topic "t" from a fakeSource to a real broker.
type scene struct {
	*testing.T
	fakeSource
	cluster  *millracetest.Cluster
	address  string // the source's
	config   Config
	topics   []Topic
	copier   *Copier
	stop     func()
	warnings string
}

func newScene(t *testing.T, logs ...*fakeLog) *scene {
	s := &scene{T: t, fakeSource: fakeSource{topic: "t", id: [16]byte{1}, logs: logs}, cluster: millracetest.Start(t)}
	s.topics = []Topic{{Name: "t", ID: s.id, Source: "a/b", Partitions: int32(len(logs)), FollowStart: true}}
	s.cluster.CreateTopic("t", len(logs), protocol.ImportSourceKey+"=a/b", "retention.ms=-1")
	s.listen(t, 1)
	s.address = s.listen(t, 0)
	s.config = Config{Source: s.connect(s.address), Target: s.connect(s.cluster.Addrs()[0]), Warn: func(_ Partition, text string) {
		s.change(func() { s.warnings += text })
	}}
	return s
}

func (s *scene) connect(address string, options ...kgo.Opt) *kgo.Client {
	client := must(kgo.NewClient(append(options, kgo.SeedBrokers(address))...))
	s.Cleanup(client.Close)
	return client
}

func (s *scene) run() *scene {
	c := New(s.config)
	c.times = times{poll: 2 * time.Millisecond, retry: 5 * time.Millisecond, refresh: 100 * time.Millisecond}
	c.Set(s.topics)
	ctx, cancel := context.WithCancel(s.Context())
	var running sync.WaitGroup
	running.Go(func() { c.Run(ctx) })
	s.copier, s.stop = c, func() { cancel(); running.Wait() }
	s.Cleanup(s.stop)
	return s
}

func (s *scene) until(index int32, ok func(Progress) bool) Progress {
	s.Helper()
	for deadline, tick := time.Now().Add(30*time.Second), time.Tick(2*time.Millisecond); ; <-tick {
		if p := s.copier.Progress()[Partition{"t", index}]; ok(p) {
			return p
		} else if time.Now().After(deadline) {
			s.Fatalf("partition %d stays at %+v", index, p)
		}
	}
}

// stored returns the target's records and log start.
func (s *scene) stored(index int32) ([]string, int64) {
	client := s.connect(s.cluster.Addrs()[0])
	defer client.Close()
	l := logReader{replica{Partition: Partition{"t", index}, epoch: -1}, client.SeedBrokers()[0]}
	var all Page
	start := must(l.scan(s.Context(), 0, must(l.offset(s.Context(), ops.HighWatermark)), func(b batch) error {
		all.Batches = append(all.Batches, b.frame...)
		return nil
	}))
	return consume(all, start), start
}

// copied waits until a partition has caught up, and compares it with the source.
func (s *scene) copied(index int32) {
	s.Helper()
	l, now := s.logs[index], time.Now()
	s.until(index, func(p Progress) bool { return p.CaughtUp.After(now) && p.End == l.end && p.Waiting == nil })
	s.until(index, func(Progress) bool { _, start := s.stored(index); return start == l.start })
	if got, _ := s.stored(index); !slices.Equal(got, consume(l.page(l.start, 1e9, true), l.start)) {
		s.Fatalf("partition %d has %q", index, got)
	}
}

// reports waits until the run has an error, and expects the same of Check.
func (s *scene) reports(index int32, end int64, want error, text string) Progress {
	s.Helper()
	has := func(p Progress) bool {
		err := cmp.Or(p.Stopped, p.Waiting)
		return p.End == end && errors.Is(err, want) && strings.Contains(err.Error(), text)
	}
	p := s.until(index, has)
	// An attempt that ends closes the connections on which it waits, so Check has its own.
	config := Config{Source: s.connect(s.address), Target: s.connect(s.cluster.Addrs()[0])}
	if checked := must(Check(s.Context(), config, s.topics))[Partition{"t", index}]; !has(checked) {
		s.Fatalf("Check finds %+v", checked)
	}
	return p
}

// warned expects a warning with the text, or none if that is empty.
func (s *scene) warned(text string) {
	s.Helper()
	s.Lock()
	defer s.Unlock()
	if !strings.Contains(s.warnings, text) || text == "" && s.warnings != "" {
		s.Fatalf("the warnings are %q", s.warnings)
	}
}

func TestCopyResumesAndServesAsASource(t *testing.T) {
	var logs []*fakeLog
	for seed := range uint64(12) {
		logs = append(logs, randomLog(seed))
	}
	s, standby := newScene(t, logs...), newScene(t, logs...)
	standby.config.Source = s.config.Target
	standby.topics[0].ID = must(kadm.NewClient(s.config.Target).ListTopics(t.Context(), "t"))["t"].ID
	for range 2 {
		for _, each := range []*scene{s, standby} {
			each.run()
			for i := range logs {
				each.copied(int32(i))
			}
			each.stop()
			each.warned("")
		}
		s.change(func() { logs[0].add(plain(logs[0].end, 3, "more")) })
	}
	s.run().until(0, func(Progress) (all bool) { s.change(func() { all = s.together == len(logs)/lanes }); return all })
}

// lossyConn loses the response to every third large request.
type lossyConn struct {
	net.Conn
	requests *atomic.Int32
	lose     atomic.Bool
}

func (c *lossyConn) Write(b []byte) (int, error) {
	c.lose.Store(len(b) > 500 && c.requests.Add(1)%3 == 0)
	return c.Conn.Write(b)
}

func (c *lossyConn) Read(b []byte) (int, error) {
	if n, err := c.Conn.Read(b); !c.lose.Load() {
		return n, err
	}
	return 0, io.EOF
}

func TestTwoCopiersThatLoseResponsesWriteOnce(t *testing.T) {
	l, requests := logOf(), new(atomic.Int32)
	s := newScene(t, l)
	s.config.Target = s.connect(s.cluster.Addrs()[0], kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		return &lossyConn{Conn: conn, requests: requests}, err
	}))
	s.run().run()
	for range 10 {
		s.change(func() { l.add(plain(l.end, 40, "text")) })
		s.copied(0)
	}
}

func TestEitherClusterMayBeAway(t *testing.T) {
	s := newScene(t, logOf(plain(0, 3, "a"))).run()
	s.copied(0)
	s.change(func() { s.away = true; s.logs[0].add(plain(3, 3, "b")) })
	s.until(0, func(p Progress) bool { return strings.HasPrefix(fmt.Sprint(p.Waiting), "on the source") })
	s.cluster.Kill(1)
	s.change(func() { s.away = false })
	s.until(0, func(p Progress) bool { return strings.HasPrefix(fmt.Sprint(p.Waiting), "on the target") })
	s.cluster.StartNode(1)
	s.copied(0)
}

func TestHungBrokerHoldsUpOnlyItsPartitions(t *testing.T) {
	s := newScene(t, (&fakeLog{node: 1}).add(plain(0, 1, "a")), logOf(), logOf(plain(0, 1, "b"))).run()
	s.copied(2)
	s.change(func() { s.logs[0].node, s.logs[0].epoch = 0, 1 })
	s.copied(0)
}

func TestBadPartitionsWaitAlone(t *testing.T) {
	first, flipped := plain(0, 3, "a"), plain(3, 1, "b")
	flipped[len(flipped)-1]++
	s := newScene(t, logOf(first, flipped), logOf(first, garbage(3)), (&fakeLog{unstable: 2}).add(first),
		&fakeLog{code: kerr.TopicAuthorizationFailed.Code}, &fakeLog{end: 2}, logOf(first)).run()
	s.reports(0, 3, ErrCorrupt, "offset 3")
	s.reports(1, 3, ErrCorrupt, "offset 3")
	if p := s.reports(2, 3, ErrOpenTransaction, "offset 3"); !p.CaughtUp.IsZero() {
		t.Error("a partition with an open transaction has caught up")
	}
	s.reports(3, 0, kerr.TopicAuthorizationFailed, "source needs Read")
	s.reports(4, 0, errNoBatch, "offset 0")
	s.copied(5)
	for i := range int32(5) {
		s.change(func() { s.logs[i] = logOf(first, plain(3, 2, "b")) })
		s.copied(i)
	}
}

func TestTruncatedSourceStops(t *testing.T) {
	kept, lost := plain(0, 90, "a"), plain(90, 10, "a")
	for _, restart := range []bool{false, true} {
		s := newScene(t, logOf(kept, lost), logOf(kept, lost), logOf(kept, marker(99, 1, false)), logOf(kept, lost), logOf(kept, lost)).run()
		for i := range s.logs {
			s.copied(int32(i))
		}
		if restart {
			s.stop()
		}
		s.change(func() {
			grown, more := plain(90, 30, "b"), plain(100, 20, "b")
			s.logs = []*fakeLog{logOf(kept), logOf(kept, grown), logOf(kept, grown), logOf(kept, lost, more), logOf(kept, more)}
			for _, l := range s.logs {
				l.epoch = 1
			}
		})
		if restart {
			s.run()
		}
		for i := range int32(3) {
			if s.reports(i, 100, ErrTruncated, stopRemedy).Stopped == nil {
				t.Errorf("partition %d goes on", i)
			}
		}
		s.copied(3) // a clean election
		s.until(4, func(p Progress) bool { return p.End == 120 })
		s.warned("no longer has offset 99")
	}
}

func TestDeletedOrRecreatedTopicStops(t *testing.T) {
	for _, id := range [][16]byte{{}, {2}} {
		s := newScene(t, logOf(plain(0, 3, "a"))).run()
		s.copied(0)
		s.change(func() { s.id, s.logs[0] = id, logOf(plain(0, 9, "a")) })
		s.reports(0, 3, ErrTopicGone, stopRemedy)
	}
}

func TestRetentionOvertakesTheCopy(t *testing.T) {
	for follow, want := range map[bool]int64{true: 52, false: 1} {
		l := (&fakeLog{start: 1}).add(plain(0, 3, "a"))
		s := newScene(t, l)
		s.topics[0].FollowStart = follow
		s.run().copied(0)
		s.change(func() { l.add(plain(50, 5, "b")).start = 52 })
		s.until(0, func(p Progress) bool { return p.End == 55 && p.Records == 5 })
		s.warned("offsets 3 to 51")
		if _, start := s.stored(0); start != want {
			t.Errorf("the target starts at %d, want %d", start, want)
		}
	}
}

func TestIdlePartitionFollowsTheStartUntilPromoted(t *testing.T) {
	s := newScene(t, logOf(plain(0, 3, "a"))).run()
	s.copied(0)
	s.change(func() { s.logs[0].start = 2 })
	s.copied(0)

	edit := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: protocol.ImportSourceKey, Op: kmsg.IncrementalAlterConfigOpDelete}
	edit.UnknownTags.Set(tags.Promote, nil)
	promotion := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{edit}},
	}}
	must(promotion.RequestWith(t.Context(), s.config.Target))

	s.until(0, func(p Progress) bool { return p.Stopped == ErrPromoted })
	s.copier.Set(nil)
	s.copier.Set(s.topics)
	s.until(0, func(p Progress) bool { return p.Stopped == ErrPromoted && p.Records == 0 })
}

type requestor func(kmsg.Request) kmsg.Response

func (r requestor) Request(_ context.Context, request kmsg.Request) (kmsg.Response, error) {
	return r(request.(ops.ByName).Request), nil
}

func TestFullDiskOrOldTargetIsRetried(t *testing.T) {
	for code, want := range map[int16]string{kerr.KafkaStorageError.Code: "the disk is full", 0: "upgrade"} {
		p := new(partition)
		a, _ := p.begin(t.Context())
		write(t.Context(), requestor(func(kmsg.Request) kmsg.Response {
			return &kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{{Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: code, ErrorMessage: new("the disk is full")}}}}}
		}), []step{{attempt: a, part: new(Part), end: 5, at: time.Now()}})
		if p.fail(context.Cause(a.ctx)); !strings.Contains(fmt.Sprint(p.progress.Waiting), want) || p.progress.End != 0 {
			t.Errorf("%+v", p.progress)
		}
	}
}

func TestFetchesAreBoundedAndTakeTurns(t *testing.T) {
	c, s, text := New(Config{}), new(fakeSource), strings.Repeat("v", minFetchBytes)
	var members []*attempt
	for i := range int32(5) {
		s.logs = append(s.logs, logOf(plain(0, 1, text), plain(1, 1, text)))
		members = append(members, &attempt{partition: &partition{Partition: Partition{Index: i}}})
	}
	for range members {
		c.read(t.Context(), requestor(s.respond), members, 1000, 0)
	}
	if slices.ContainsFunc(members, func(a *attempt) bool { return a.End != 1 }) || s.served != 5*len(s.logs[0].frames[0]) {
		t.Errorf("five fetches took %d bytes, and not one batch of each partition", s.served)
	}
}

func TestThrottleIsShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, began := New(Config{BytesPerSecond: 1024}), time.Now()
		var routes sync.WaitGroup
		for range 2 {
			routes.Go(func() { c.throttle(t.Context(), 1<<20) })
		}
		if routes.Wait(); time.Since(began).Round(time.Second) != (2<<20-minFetchBytes)/1024*time.Second {
			t.Error(time.Since(began))
		}
	})
}
