package archiver_test

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/tools/backup"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/http/monitoring"
)

func init() {
	addCommands(map[string]command{
		"delete":               (*scene).delete,
		"undelete":             (*scene).undelete,
		"write":                (*scene).write,
		"keep-writing":         (*scene).keepWriting,
		"stop-writing":         (*scene).stopWriting,
		"acknowledged-missing": (*scene).acknowledgedMissing,
		"abort-unawaited":      (*scene).abortUnawaited,
		"reject":               (*scene).reject,
		"auto-create":          (*scene).autoCreate,
		"start-adding-archive": (*scene).startAddingArchive,
		"url-via":              (*scene).urlVia,
		"healthz":              (*scene).healthz,
		"status-via":           (*scene).statusVia,
	})
}

// dial returns a client whose only seed is one broker. The caller closes it.
func (r *rig) dial(broker int32, options ...kgo.Opt) *kgo.Client {
	return got(kgo.NewClient(append(options, kgo.SeedBrokers(r.KafkaAddrs()[broker-1]))...))
}

func (s *scene) delete(args []string) (string, error) {
	flags := flag.NewFlagSet("delete", flag.PanicOnError)
	byID := flags.Bool("by-id", false, "")
	via := flags.Int("via", 1, "")
	timeout := flags.Duration("timeout", 50*time.Second, "")
	accept := flags.String("accept", "", "")
	once := flags.Bool("once", false, "")
	disconnect := flags.Bool("disconnect-when-fenced", false, "")
	s.cluster.must(flags.Parse(args))

	r := s.cluster.rig
	request := r.deletionOf(flags.Args(), *byID)
	request.TimeoutMillis = int32(timeout.Milliseconds())
	if *accept != "" {
		request.UnknownTags.Set(tags.AcceptLoss, []byte(*accept))
	}

	c := r.dial(int32(*via))
	defer c.Close()
	if *disconnect {
		go request.RequestWith(r.ctx(), c.SeedBrokers()[0])
		r.await("the fence", func() bool { return r.about(flags.Arg(0)).alter("") != nil })
		return "", errors.New("disconnected")
	}

	response, err := request.RequestWith(r.ctx(), c.SeedBrokers()[0])
	if err != nil && *once {
		return "no response", nil
	}
	if err != nil {
		return "", err
	}

	var results []string
	for _, t := range response.Topics {
		results = append(results, *t.Topic+": "+describeDeletion(t))
	}
	return strings.Join(results, "; "), nil
}

func (r *rig) deletionOf(names []string, byID bool) *kmsg.DeleteTopicsRequest {
	request := kmsg.NewPtrDeleteTopicsRequest()
	for _, name := range names {
		topic := kmsg.DeleteTopicsRequestTopic{Topic: &name}
		if byID {
			topic = kmsg.DeleteTopicsRequestTopic{TopicID: r.describe(name, false).TopicID}
		}
		request.Topics = append(request.Topics, topic)
	}
	return request
}

func describeDeletion(t kmsg.DeleteTopicsResponseTopic) string {
	var point tags.LastPoint
	switch {
	case t.ErrorCode != 0:
		return rejection(t.ErrorCode, t.ErrorMessage).Error()
	case json.Unmarshal(tags.Get(&t.UnknownTags, tags.Undo), &point) != nil:
		return "not archived"
	case !point.Complete:
		return "incomplete: " + point.Cause
	case point.OlderOffsets:
		return "complete, with older offsets"
	}
	return "complete"
}

// rejection returns the name of an error code with the broker's message, or nil.
func rejection(code int16, message *string) error {
	if code == 0 || message == nil {
		return kerr.ErrorForCode(code)
	}
	return fmt.Errorf("%s: %s", kerr.TypedErrorForCode(code).Message, *message)
}

// describe asks for a topic's metadata.
func (r *rig) describe(topic string, mayCreate bool) (described kmsg.MetadataResponseTopic) {
	request := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}, AllowAutoTopicCreation: mayCreate}
	r.await("the metadata", func() bool {
		response, err := request.RequestWith(r.ctx(), r.client.Kgo())
		if err == nil {
			described = response.Topics[0]
		}
		return err == nil
	})
	return described
}

func (s *scene) autoCreate(args []string) (string, error) {
	return "", kerr.ErrorForCode(s.cluster.describe(args[0], true).ErrorCode)
}

func (s *scene) undelete(args []string) (string, error) {
	point, err := s.newestPoint()
	if err != nil {
		return "", err
	}
	return "", s.cluster.restore(point, backup.RestoreOptions{}, args[0])
}

func (s *scene) write(args []string) (string, error) {
	args, transactional := cutFlag(args, "--transactional")
	r := s.cluster.about(args[0])
	if transactional {
		return "", r.writeInTransaction(args[1])
	}

	partitions := r.describe(args[0], false).Partitions
	if len(partitions) == 0 || partitions[0].Leader < 0 {
		return "", errors.New("no leader")
	}
	c := r.dial(partitions[0].Leader, kgo.MaxVersions(kversion.V2_8_0()))
	defer c.Close()

	batch := segment.Build([]segment.Record{{Key: []byte(args[1]), Value: []byte{1}, Timestamp: epoch.UnixMilli()}}, segment.BuildOptions{})
	request := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: args[0], Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}},
	}}}
	response, err := request.RequestWith(r.ctx(), c.SeedBrokers()[0])
	if err != nil {
		return "", err
	}

	result := response.Topics[0].Partitions[0]
	return "", rejection(result.ErrorCode, result.ErrorMessage)
}

// writeInTransaction writes a record in a transaction of its own, which it then aborts.
func (r *rig) writeInTransaction(key string) error {
	c := got(kgo.NewClient(kgo.SeedBrokers(r.KafkaAddrs()...), kgo.TransactionalID(key)))
	defer c.Close()

	r.must(c.BeginTransaction())
	err := c.ProduceSync(r.ctx(), &kgo.Record{Topic: r.topic(), Key: []byte(key), Value: []byte{1}}).FirstErr()
	r.must(c.EndTransaction(r.ctx(), kgo.TryAbort))
	return err
}

func (s *scene) abortUnawaited([]string) (string, error) {
	// A new producer with the transactional ID aborts the transaction of the old one.
	c := got(kgo.NewClient(kgo.SeedBrokers(s.cluster.KafkaAddrs()...), kgo.TransactionalID(s.transactionalID)))
	defer c.Close()

	_, _, err := c.ProducerID(s.cluster.ctx())
	return "", err
}

// reject takes "TOPIC DEAD-LETTER-TOPIC". A new queue rejects the topic's first record.
func (s *scene) reject(args []string) (string, error) {
	const queue = "workers"
	r := s.cluster
	r.must(r.client.Admin().AlterConfigs(r.ctx(), client.GroupResource(queue),
		client.SetConfig("share.auto.offset.reset", "earliest"),
		client.SetConfig("errors.deadletterqueue.topic.name", args[1]),
		client.SetConfig("errors.deadletterqueue.copy.record.enable", "true"),
	))

	worker := r.dial(1, kgo.ShareGroup(queue), kgo.ConsumeTopics(args[0]), kgo.FetchMaxWait(50*time.Millisecond))
	defer worker.Close()

	ctx := r.ctx()
	for ctx.Err() == nil {
		records := worker.PollFetches(ctx).Records()
		if len(records) > 0 {
			records[0].Ack(kgo.AckReject)
			return "", worker.FlushAcks(ctx)
		}
	}
	return "", ctx.Err()
}

// writer is a producer that writes until it is stopped.
type writer struct {
	stop func()

	mu           sync.Mutex
	acknowledged []string // as OFFSET:KEY
}

func (w *writer) note(record *kgo.Record, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil {
		w.acknowledged = append(w.acknowledged, fmt.Sprintf("%d:%s", record.Offset, record.Key))
	}
}

func (w *writer) records() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.acknowledged)
}

func (s *scene) keepWriting(args []string) (string, error) {
	r := s.cluster
	c := got(kgo.NewClient(kgo.SeedBrokers(r.KafkaAddrs()...), kgo.ProducerLinger(0)))
	ctx, cancel := context.WithCancel(r.ctx())

	w := new(writer)
	var running sync.WaitGroup
	running.Go(func() {
		for tick := time.Tick(time.Millisecond); ctx.Err() == nil; <-tick {
			c.Produce(ctx, &kgo.Record{Topic: args[0], Key: []byte("w"), Value: []byte{1}}, w.note)
		}
	})
	w.stop = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		c.Close()
	})
	r.Cleanup(w.stop)

	s.writer = w
	r.await("an acknowledgement", func() bool { return len(w.records()) > 0 })
	return "", nil
}

func (s *scene) stopWriting([]string) (string, error) {
	s.writer.stop()
	return "", nil
}

func (s *scene) acknowledgedMissing(args []string) (string, error) {
	present := map[string]bool{}
	for record := range strings.FieldsSeq(recordsOf(s.cluster.about(args[0]))) {
		present[record] = true
	}

	missing := slices.DeleteFunc(s.writer.records(), func(record string) bool { return present[record] })
	return fmt.Sprint(len(missing)), nil
}

func (s *scene) startAddingArchive(args []string) (string, error) {
	s.store = newSceneStore()
	s.store.setFault(parseFault([]string{"everything"})) // so no point is published, whoever leads
	s.cluster = &cluster{rig: startRig(s.t, s.t.TempDir(), s.store.Memory, 3, archiveOnlyOn+"="+args[0])}
	s.clusters = map[string]*cluster{"source": s.cluster}
	return "", nil
}

func (s *scene) statusVia(args []string) (string, error) {
	c := s.cluster.dial(int32(number(args[0])))
	defer c.Close()

	status, err := ops.ArchiveStatus(s.cluster.ctx(), c.SeedBrokers()[0])
	if err != nil {
		return "", err
	}
	return strings.Join(status.Problems, "; "), nil
}

func (s *scene) urlVia(args []string) (string, error) {
	c := s.cluster.dial(int32(number(args[0])))
	defer c.Close()

	status, err := ops.ArchiveStatus(s.cluster.ctx(), c.SeedBrokers()[0])
	if err != nil {
		return "", err
	}
	if status.URL != store.URL(s.cluster.store) {
		return "", fmt.Errorf("the URL is %q", status.URL)
	}
	return "right", nil
}

func (s *scene) healthz([]string) (string, error) {
	response, err := http.Get("http://" + s.cluster.Nodes()[0].Broker().Info().HTTP + "/healthz")
	if err != nil {
		return "", err
	}
	defer response.Body.Close()

	var health monitoring.Health
	err = json.NewDecoder(response.Body).Decode(&health)
	return fmt.Sprintf("healthy=%t tiered_unreadable=%t", health.Healthy, health.TieredUnreadable), err
}
