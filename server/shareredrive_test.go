package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/requeue"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

var (
	requeued      = requeue.Result{Outcome: requeue.Requeued}
	stillQueued   = requeue.Result{Outcome: requeue.AlreadyQueued}
	originalsGone = requeue.Result{Outcome: requeue.Gone, Err: requeue.ErrGone}
)

func originalsOf(t *testing.T, letters ...*kgo.Record) (all []requeue.Original) {
	t.Helper()
	for _, letter := range letters {
		o, err := requeue.OriginalOf(letter)
		apitest.Must(t, err)
		all = append(all, o)
	}
	return all
}

// letterFor makes up a dead letter, with no key, for a record of partition 0.
func letterFor(topic string, offset int64, value string) *kgo.Record {
	return &kgo.Record{Value: []byte(value), Headers: []kgo.RecordHeader{
		{Key: protocol.HeaderErrorTopic, Value: []byte(topic)},
		{Key: protocol.HeaderErrorPartition, Value: []byte("0")},
		{Key: protocol.HeaderErrorOffset, Value: fmt.Append(nil, offset)},
	}}
}

func wantResults(t *testing.T, got []requeue.Result, want ...requeue.Result) {
	t.Helper()
	same := func(got, want requeue.Result) bool {
		return got.Outcome == want.Outcome && errors.Is(got.Err, want.Err)
	}
	if !slices.EqualFunc(got, want, same) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

// newRedriveScene returns a queue that has rejected the records a, b and c and has no worker, and their letters.
func newRedriveScene(t *testing.T, edits ...string) (*shareScene, []*kgo.Record) {
	t.Parallel()
	s := newShareScene(t, append(edits, "errors.deadletterqueue.topic.name=dlq.jobs")...)
	s.call(apitest.CreateRequest("dlq.jobs", 1, 1, "errors.deadletterqueue.group.enable", "true"), nil)
	s.produce(s.client, "abc")

	w := s.join("first")
	w.take("a1b1c1")
	w.ack(0, "xxx", nil)
	w.heartbeat(-1, nil)
	s.await(tags.QueueFigures{Start: 3, End: 3, Dead: 3})
	return s, s.letters(3)
}

func (s *shareScene) letters(count int) []*kgo.Record {
	return read(s.T, []string{s.broker.KafkaAddr()}, "dlq.jobs", count)
}

func (s *shareScene) send(r requeue.Request, letters []*kgo.Record) []requeue.Result {
	r.Group = "q"
	r.Originals = originalsOf(s.T, letters...)
	return r.Send(s.Context(), ops.KgoTransport(s.client))
}

func (s *shareScene) redrive(letters ...*kgo.Record) []requeue.Result {
	return s.send(requeue.Request{}, letters)
}

func (s *shareScene) checkRedrive(letters ...*kgo.Record) []requeue.Result {
	return s.send(requeue.Request{CheckOnly: true}, letters)
}

func (s *shareScene) recreateTopic(values string) {
	s.call(&kmsg.DeleteTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: s.topic}}}, nil)
	s.client = apitest.NewClient(s.T, []string{s.broker.KafkaAddr()})
	createTopic1(s.T, s.client, "jobs", 1, 1)
	topic, _ := hostCluster{s.broker.host}.View().TopicNamed("jobs")
	s.topic = topic.ID
	s.produce(s.client, values)
}

func TestARedriveDeliversAgainAndWritesNoRecord(t *testing.T) {
	s, letters := newRedriveScene(t, "millrace.share.redelivery.backoff.ms=600000")
	wantResults(t, s.checkRedrive(letters...), requeued, requeued, requeued)
	s.await(tags.QueueFigures{Start: 3, End: 3, Dead: 3})

	wantResults(t, s.redrive(letters[0], letters[2]), requeued, requeued)
	s.await(tags.QueueFigures{End: 3, Waiting: 2, Dead: 3})
	w := s.join("second")
	w.take("a1c1")
	wantResults(t, s.redrive(letters[0]), stillQueued)

	// A record that dies again counts again, and gets another letter.
	w.ack(0, "x", nil)
	w.ack(2, "+", nil)
	wantResults(t, s.redrive(s.letters(4)[3]), requeued)
	w.take("a1")
	s.await(tags.QueueFigures{End: 3, InFlight: 1, Dead: 4})
}

func TestARedriveOfDeletedRecords(t *testing.T) {
	s, letters := newRedriveScene(t)
	_, err := kadm.NewClient(s.client).DeleteRecords(t.Context(), kadm.OffsetsList{{Topic: "jobs", At: 1}}.Offsets())
	apitest.Must(t, err)
	wantResults(t, s.checkRedrive(letters...), originalsGone, requeued, requeued)
	wantResults(t, s.redrive(letters[:2]...), originalsGone, requeued)

	// The new topic has another record at offset 0, the same at 1, and none at 2.
	s.recreateTopic("xb")
	wantResults(t, s.redrive(letters...), originalsGone, requeue.Result{Err: requeue.ErrNoOffsets}, originalsGone)
	w := s.join("second")
	w.take("x1b1")
	w.ack(0, "++", nil)
	wantResults(t, s.redrive(letters...), originalsGone, requeued, originalsGone)
	w.take("b1")
}

func TestARedriveOfLettersWithoutACopy(t *testing.T) {
	s, letters := newRedriveScene(t, "errors.deadletterqueue.copy.record.enable=false")
	if letters[1].Value != nil {
		t.Fatalf("the letter has the value %q", letters[1].Value)
	}
	wantResults(t, s.redrive(letters[1]), requeued)
	s.join("second").take("b1")

	// The topic gets another id, as in a restore, and has the same record only at offset 1.
	s.recreateTopic("xbz")
	w := s.join("third")
	w.take("x1b1z1")
	w.ack(0, "+++", nil)
	wantResults(t, s.redrive(letters...), originalsGone, requeued, originalsGone)
	w.take("b1")
}

func TestARedriveFindsNoAbortedRecord(t *testing.T) {
	s, _ := newRedriveScene(t)
	producer := apitest.NewClient(t, []string{s.broker.KafkaAddr()}, kgo.TransactionalID("t"))
	apitest.Must(t, producer.BeginTransaction())
	s.produce(producer, "t")
	w := s.join("second")
	w.take("t1")
	w.ack(3, "x", nil)
	apitest.Must(t, producer.EndTransaction(t.Context(), kgo.TryAbort))
	aborted := s.letters(4)[3]
	wantResults(t, s.checkRedrive(aborted), requeued)

	// From now on the group would pass over it.
	s.configure("share.isolation.level=read_committed")
	wantResults(t, s.redrive(aborted, letterFor("jobs", 4, "")), originalsGone, originalsGone)
}

func TestARedriveAfterASeekOrADeletion(t *testing.T) {
	s, letters := newRedriveScene(t)
	wantResults(t, s.checkRedrive(letters...), requeued, requeued, requeued)

	s.call(&kmsg.AlterShareGroupOffsetsRequest{GroupID: "q", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "jobs",
		Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 2}}}}}, nil)
	wantResults(t, s.redrive(letters[0], letters[2]), requeued, stillQueued)
	s.await(tags.QueueFigures{End: 3, Waiting: 2})

	s.call(&kmsg.DeleteShareGroupOffsetsRequest{GroupID: "q", Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "jobs"}}}, nil)
	wantResults(t, s.redrive(letters[1]), requeue.Result{Err: requeue.ErrNoOffsets})

	s.call(&kmsg.DeleteGroupsRequest{Groups: []string{"q"}}, nil)
	wantResults(t, s.redrive(letters[1]), requeue.Result{Err: kerr.GroupIDNotFound})
	if groups := s.broker.api.Share().Groups(); len(groups) > 0 {
		t.Errorf("the redrive has created %v", groups)
	}
}

func TestARedriveWaitsForRoom(t *testing.T) {
	s, letters := newRedriveScene(t)
	s.config.Settings["millrace.share.partition.max.delayed.records"] = "1"
	s.restart()
	wantResults(t, s.redrive(letters[0]), requeued)
	apitest.Eventually(t, "an impatient redrive says that the queue is full", func() bool {
		return errors.Is(s.send(requeue.Request{Patience: 200 * time.Millisecond}, letters[1:2])[0].Err, requeue.ErrFull)
	})

	results := make(chan []requeue.Result, 1)
	go func() { results <- s.redrive(letters[1:]...) }()
	s.join("second").take("a1b1c1")
	wantResults(t, <-results, requeued, requeued)
}

func TestMalformedRedrivesChangeNothing(t *testing.T) {
	s, _ := newRedriveScene(t)
	tooMany, _ := json.Marshal(make([]tags.Original, tags.MaxOriginals+1))
	for name, originals := range map[string]string{
		"no list":           "",
		"an empty list":     "[]",
		"no JSON":           "{",
		"a negative offset": `[{"offset":-1}]`,
		"a short hash":      `[{"offset":0,"hash":"AA=="}]`,
		"too many":          string(tooMany),
	} {
		partitions := make([]kmsg.ShareAcknowledgeRequestTopicPartition, 1)
		partitions[0].UnknownTags.Set(tags.Originals, []byte(originals))
		request := &kmsg.ShareAcknowledgeRequest{Version: 2, GroupID: new("q"), MemberID: new("m"),
			Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: s.topic, Partitions: partitions}}}
		request.UnknownTags.Set(tags.Sessionless, nil)
		request.UnknownTags.Set(tags.Redrive, nil)

		t.Run(name, func(t *testing.T) {
			wantCode(t, apitest.Dial(t, s.broker.KafkaAddr()), request, kerr.InvalidRequest)
		})
	}
	s.await(tags.QueueFigures{Start: 3, End: 3, Dead: 3})
}

// relayed is the Transport of a user of a single broker, as the console has it.
type relayed struct {
	broker *Broker
	user   string
}

func (r relayed) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, int32, error) {
	response, err := r.RequestBroker(ctx, 0, request)
	return response, int32(r.broker.host.Node()), err
}

func (r relayed) RequestBroker(ctx context.Context, _ int32, request kmsg.Request) (kmsg.Response, error) {
	return r.broker.relay.Request(ctx, r.broker.host.Node(), acl.Subject{Principal: "User:" + r.user, ByPassword: true}, request, 1<<20)
}

func TestARedriveNeedsReadAndIsAudited(t *testing.T) {
	t.Parallel()
	b := openBroker(t, httpLoginConfig(t, "millrace.authorizer=enforce", "super.users=User:root", "offsets.topic.num.partitions=1", "millrace.audit.enable=true"))
	for _, name := range []string{"root", "alice", "bob"} {
		changeUser(t, b, name, "p")
	}
	allow := func(user string, operation kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) {
		_, _, err := relayed{b, "root"}.Request(t.Context(), &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
			ResourceType: kind, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: "User:" + user, Host: "*", Operation: operation, PermissionType: kmsg.ACLPermissionTypeAllow}}})
		apitest.Must(t, err)
	}
	redrive := func(user string, checkOnly bool) []requeue.Result {
		request := requeue.Request{Group: "q", Originals: originalsOf(t, letterFor("t", 0, "v")), CheckOnly: checkOnly}
		return request.Send(t.Context(), relayed{b, user})
	}

	root := apiClient{TB: t, broker: b}.as("root:p")
	root.want("POST", "/ui/create-topic", "name=t", 200)
	root.want("POST", recordsOfT, "v", 200)
	wantResults(t, redrive("root", true), requeue.Result{Err: kerr.GroupIDNotFound})
	root.acknowledge("accept", root.receive(1, 1), 200)

	allow("alice", acl.Read, acl.Topic, "t")
	allow("bob", acl.Describe, acl.Topic, "t")
	allow("bob", acl.Read, acl.Group, "q")
	for _, checkOnly := range []bool{true, false} {
		wantResults(t, redrive("alice", checkOnly), requeue.Result{Err: kerr.GroupAuthorizationFailed})
		wantResults(t, redrive("bob", checkOnly), requeue.Result{Err: kerr.TopicAuthorizationFailed})
	}

	allow("alice", acl.Read, acl.Group, "q")
	wantResults(t, redrive("alice", true), requeued)
	wantResults(t, redrive("alice", false), requeued)

	var audit string
	apitest.Eventually(t, "the audit has the redrive", func() bool {
		response := root.send("GET", "topics/__audit/records?limit=1000", "")
		defer response.Body.Close()
		all, err := io.ReadAll(response.Body)
		apitest.Must(t, err)
		audit = strings.ReplaceAll(string(all), `\"`, `"`)
		return strings.Contains(audit, `"details":["redrive","topic=t","partition=0","records=1"]`)
	})
	if n := strings.Count(audit, `"operation":"ShareAcknowledge"`); n != 3 {
		t.Errorf("%d records, want one redrive and two denied ones, and no check or accept:\n%s", n, audit)
	}
}

// virtualQueue is the queue q of topic t on three brokers, of which the first serves HTTP.
type virtualQueue struct {
	apiClient
	cluster *rpcCluster
	client  *kgo.Client
}

func onVirtualQueue(t *testing.T, test func(*testing.T, *virtualQueue)) {
	onVirtualConsole(t, 1, func(t *testing.T, cluster *rpcCluster, c apiClient) {
		q := &virtualQueue{c, cluster, cluster.client()}
		limit := apitest.EditRequest("q", "share.delivery.count.limit=2", "millrace.share.redelivery.backoff.ms=0")
		limit.Resources[0].ResourceType = kmsg.ConfigResourceTypeGroupConfig
		_, err := limit.RequestWith(t.Context(), q.client)
		apitest.Must(t, err)
		test(t, q)
	})
}

// letters waits for so many dead letters.
func (q *virtualQueue) letters(count int) (all []*kgo.Record) {
	q.Helper()
	ctx, cancel := context.WithTimeout(q.Context(), time.Minute)
	defer cancel()
	reader := q.cluster.client(kgo.ConsumeTopics("dlq.q"))
	defer reader.Close()

	for len(all) < count {
		all = append(all, reader.PollFetches(ctx).Records()...)
		apitest.Must(q, ctx.Err())
	}
	return all
}

func (q *virtualQueue) redrive(letters ...*kgo.Record) []requeue.Result {
	request := requeue.Request{Group: "q", Originals: originalsOf(q.cluster.T, letters...), Patience: time.Minute}
	return request.Send(q.Context(), ops.KgoTransport(q.client))
}

// crash kills brokers at once, and starts them again.
func (q *virtualQueue) crash(indexes ...int) {
	for _, i := range indexes {
		q.cluster.brokers[i].Kill()
	}
	q.cluster.open(indexes...)
	q.broker = q.cluster.brokers[0]
}

func TestHTTPErrorsReachTheDeadLetters(t *testing.T) {
	onVirtualQueue(t, func(t *testing.T, q *virtualQueue) {
		q.fill(0, 4)
		receipts := q.receive(4, 1)
		q.acknowledge("accept?error=x", receipts, 400, "no parameter")

		long := "\xff" + strings.Repeat("é", tags.MaxErrorText)
		q.acknowledge("reject?error="+url.QueryEscape(long), receipts[:1], 200)
		q.acknowledge("reject?error=", receipts[1:2], 200)
		q.acknowledge("release?error=first", receipts[2:], 200)
		receipts = q.receive(2, 2)
		q.acknowledge("release?error=last%0Aline", receipts[:1], 200)
		q.acknowledge("release", receipts[1:], 200)

		want := []string{strings.Repeat("é", 511), "a worker rejected the record", "last\nline", "the record reached share.delivery.count.limit"}
		for i, letter := range q.letters(len(want)) {
			if got := rules.LetterHeader(letter, protocol.HeaderErrorMessage); got != want[i] {
				t.Errorf("letter %d says %q, want %q", i, got, want[i])
			}
		}
		q.want("GET", "openapi.json", "", 200, "Why the records have failed")
	})
}

func TestARedriveWakesAWaitingFetch(t *testing.T) {
	onVirtualQueue(t, func(t *testing.T, q *virtualQueue) {
		q.fill(0, 1)
		q.acknowledge("reject", q.receive(1, 1), 200)
		letters := q.letters(1)
		topic, _ := hostCluster{q.broker.host}.View().TopicNamed("t")
		leader, _ := q.broker.host.Leader(topic.ID, 0)

		var fetching sync.WaitGroup
		var woken time.Time
		fetching.Go(func() {
			request := &kmsg.ShareFetchRequest{GroupID: new("q"), MemberID: new("m"), MaxWaitMillis: 5000, MaxBytes: 1 << 20, MaxRecords: 1,
				Topics: []kmsg.ShareFetchRequestTopic{{TopicID: topic.ID, Partitions: make([]kmsg.ShareFetchRequestTopicPartition, 1)}}}
			response, err := request.RequestWith(t.Context(), q.cluster.client().Broker(int(leader.Node)))
			if err != nil || len(response.Topics) == 0 || len(response.Topics[0].Partitions[0].AcquiredRecords) != 1 {
				t.Errorf("the fetch has not got the record: %+v, %v", response, err)
			}
			woken = time.Now()
		})

		// By now the fetch waits. The clock is virtual, so the limit below does not depend on the machine.
		apitest.Elapse(1300 * time.Millisecond)
		wantResults(t, q.redrive(letters...), requeued)
		confirmed := time.Now()

		fetching.Wait()
		if woken.Sub(confirmed) > 100*time.Millisecond {
			t.Errorf("confirmed at %v, and delivered at %v", confirmed, woken)
		}
	})
}

// After each step all brokers crash. The operator's progress moves only with a confirmed redrive, so
// one without a response is sent again. The record must be delivered once more, whatever the step.
func TestACrashAtAnyStepOfARedriveLosesNothing(t *testing.T) {
	onVirtualQueue(t, func(t *testing.T, q *virtualQueue) {
		steps := []string{"rejected", "in a letter", "checked", "redriven without a response", "redriven", "delivered", "accepted"}
		for offset, crashAfter := range steps {
			reached := func(step string) bool {
				if step == crashAfter {
					q.crash(0, 1, 2)
				}
				return step == crashAfter
			}

			q.fill(0, 1)
			q.acknowledge("reject", q.receive(1, 1), 200)
			reached("rejected")
			letter := q.letterOf(offset)
			reached("in a letter")

			check := requeue.Request{Group: "q", Originals: originalsOf(t, letter), CheckOnly: true}
			wantResults(t, check.Send(t.Context(), ops.KgoTransport(q.client)), requeued)
			reached("checked")

			wantResults(t, q.redrive(letter), requeued)
			if reached("redriven without a response") {
				wantResults(t, q.redrive(letter), stillQueued)
			}
			reached("redriven")

			receipts := q.receive(1, 1)
			if reached("delivered") {
				receipts = q.receive(1, 1)
			}
			q.acknowledge("accept", receipts, 200)
			reached("accepted")
			q.awaitPage(queueOfT, fmt.Sprintf(`{"waiting":0,"in_flight":0,"delayed":0,"archiving":0,"dead":%d,`, offset+1))
		}
	})
}

// letterOf waits for the letter of an offset. A crash may have repeated earlier ones.
func (q *virtualQueue) letterOf(offset int) *kgo.Record {
	for count := offset + 1; ; count++ {
		for _, letter := range q.letters(count) {
			if rules.LetterHeader(letter, protocol.HeaderErrorOffset) == fmt.Sprint(offset) {
				return letter
			}
		}
	}
}

// The leader requeues the record in memory while no coordinator can store that, and then crashes.
func TestARedriveIsNotConfirmedBeforeItIsStored(t *testing.T) {
	onVirtualQueue(t, func(t *testing.T, q *virtualQueue) {
		q.fill(0, 2)
		receipts := q.receive(2, 1)
		q.acknowledge("reject", receipts[:1], 200)
		letters := q.letters(1)
		q.awaitPage(queueOfT, `"dead":1`)
		q.acknowledge("accept", receipts[1:], 200)

		topic, _ := hostCluster{q.broker.host}.View().TopicNamed("t")
		leader, _ := q.broker.host.Leader(topic.ID, 0)
		alone := q.cluster.brokers[leader.Node-1]
		for _, b := range q.cluster.brokers {
			if b != alone {
				b.Kill()
			}
		}

		request := requeue.Request{Group: "q", Originals: originalsOf(t, letters...), Patience: 10 * time.Second}
		if got := request.Send(t.Context(), relayed{alone, "ANONYMOUS"})[0]; got.Outcome != requeue.Unknown {
			t.Fatalf("without a coordinator: %v", got)
		}

		q.crash(0, 1, 2)
		if got := q.redrive(letters...)[0]; !got.Done() {
			t.Fatalf("after the restart: %v", got)
		}
		q.receive(1, 1)
	})
}
