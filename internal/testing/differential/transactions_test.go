//go:build differential

package differential

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// nth returns a version of an API for each i, all of them in turn.
func nth(i int, key kmsg.Key) int16 { return versions(key)[i%len(versions(key))] }

func TestLifeOfATransactionInAllVersions(t *testing.T) {
	s := newScene(t)
	produces := slices.DeleteFunc(versions(kmsg.Produce), func(v int16) bool { return v < 3 })
	topic := s.createTopic("t", int32(len(produces)), oneSegment)
	for i, produce := range produces {
		p := transactor{s, s.name(fmt.Sprint("p", i)), -1, -1}
		partition, group := int32(i), s.name(fmt.Sprint("g", i))
		look := func() {
			s.do(p.describeRequest())
			s.do(&kmsg.ListTransactionsRequest{Version: nth(i, kmsg.ListTransactions), DurationFilterMillis: -1})
			s.do(describeProducersRequest(topic, partition))
			s.do(s.committedFetch(topic, 0, partition))
			s.do(stable(offsetFetchOf(s, 7, group, topic, 0)))
		}
		s.do(&kmsg.FindCoordinatorRequest{Version: max(1, nth(i, kmsg.FindCoordinator)), CoordinatorType: 1, CoordinatorKey: p.id, CoordinatorKeys: []string{p.id}})
		look()
		p = p.do(p.initRequest(nth(i, kmsg.InitProducerID)))
		look()
		sequence := int32(0)
		for j, commit := range []bool{false, true, false} {
			p.do(p.addRequest(nth(i, kmsg.AddPartitionsToTxn), topic, partition))
			p.do(p.produceRequest(produce, topic, partition, sequence))
			p.do(p.addGroupRequest(nth(i, kmsg.AddOffsetsToTxn), group))
			p.do(p.commitRequest(nth(i, kmsg.TxnOffsetCommit), group, topic, int64(j), 0))
			look()
			next := p.end(nth(i, kmsg.EndTxn), commit)
			if sequence += 2; next != p {
				p, sequence = next, 0
			}
			look()
		}
	}
}

func TestOddTransactionalIDs(t *testing.T) {
	s := newScene(t)
	topic := s.createTopic("t", 2)
	requests := transactionRequests(topic, s.name("g"))
	for _, id := range []string{"", s.name(" \x00\n😀"), s.name(strings.Repeat("i", 32_000))} {
		s.do(&kmsg.FindCoordinatorRequest{Version: 3, CoordinatorType: 1, CoordinatorKey: id})
		s.do(&kmsg.FindCoordinatorRequest{Version: 4, CoordinatorType: 1, CoordinatorKeys: []string{id, id}})
		p := transactor{s, id, -1, -1}
		p = p.after(s.do(p.initRequest(4)))
		if id == "" {
			p.producer, p.epoch = s.newProducer(), 0
		}
		for _, name := range []string{"add v2", "add group v2", "produce v11", "produce v12", "offsets v4", "offsets v5", "commit v4", "abort v5"} {
			s.do(requests[name](p), "a batch is sent again")
		}
		s.do(p.describeRequest())
	}
}

func TestInitTransactions(t *testing.T) {
	s := newScene(t)
	p := s.newTransactor("p")
	for _, timeout := range []int32{math.MinInt32, -1, 0, 1, 900_000, 900_001, math.MaxInt32} {
		req := p.initRequest(5)
		req.TransactionTimeoutMillis = timeout
		p = p.after(s.do(req))
		s.do(p.describeRequest())
	}
	for i, named := range []transactor{{producer: -1}, {epoch: -1}, {producer: -2, epoch: -2}, {producer: 1 << 50, epoch: math.MaxInt16}} {
		for _, id := range []string{p.id, s.name(fmt.Sprint("new", i))} {
			named.id = id
			s.do(named.initRequest(4))
			s.do(named.describeRequest())
		}
	}
	p = p.begin(s.createTopic("t", 1))
	p.producer, p.epoch = -1, -1
	s.do(p.initRequest(4), abortsFirst)
}

func TestLateEndOfATransaction(t *testing.T) {
	s := newScene(t)
	p := s.newTransactor("p")
	s.connect().do(p.addRequest(3, s.createTopic("t", 1), 0))
	s.do(p.endRequest(3, true), "the request may be late")
	s.close()
	p.end(3, true)
	s.do(p.describeRequest())
}

func TestAddOddPartitions(t *testing.T) {
	s := newScene(t)
	topic := s.createTopic("t", 3)
	type topics = []kmsg.AddPartitionsToTxnRequestTopic
	cases := map[string]topics{
		"no topics":             nil,
		"no partitions":         {{Topic: topic}},
		"unknown partitions":    {{Topic: topic, Partitions: []int32{0, 3, -1}}},
		"unknown topics":        {{Topic: topic, Partitions: []int32{0}}, {Topic: s.name("absent"), Partitions: []int32{0}}, {Partitions: []int32{0}}},
		"a partition twice":     {{Topic: topic, Partitions: []int32{1, 0, 1}}},
		"a topic twice":         {{Topic: topic, Partitions: []int32{2}}, {Topic: topic, Partitions: []int32{0}}},
		"the offsets topic":     {{Topic: topic, Partitions: []int32{0}}, {Topic: "__consumer_offsets", Partitions: []int32{0}}},
		"the transaction topic": {{Topic: "__transaction_state", Partitions: []int32{0}}},
	}
	for _, name := range sortedKeys(cases) {
		p := s.newTransactor(name)
		req := p.addRequest(3, "")
		req.Topics = cases[name]
		s.do(req)
		s.do(p.describeRequest())
		s.do(p.endRequest(3, true))
	}
	p := s.newTransactor("groups")
	for _, group := range []string{"", s.name(strings.Repeat("g", 32_000))} {
		s.do(p.addGroupRequest(4, group))
		s.do(p.describeRequest())
	}
	p.end(3, false)
}

func TestProduceOddTransactionalBatches(t *testing.T) {
	s := newScene(t)
	topic, other := s.createTopic("t", 2), s.newTransactor("other")
	with := func(req *kmsg.ProduceRequest, b *batch) { req.Topics[0].Partitions[0].Records = b.encode() }
	plain := func(b *batch) { b.Attributes = 0 }
	cases := map[string]func(transactor, *kmsg.ProduceRequest){
		"no transactional id":      func(_ transactor, r *kmsg.ProduceRequest) { r.TransactionID = nil },
		"another transactional id": func(_ transactor, r *kmsg.ProduceRequest) { r.TransactionID = &other.id },
		"no producer":              func(p transactor, r *kmsg.ProduceRequest) { with(r, p.batch(0).from(-1, -1, -1)) },
		"no sequence":              func(p transactor, r *kmsg.ProduceRequest) { with(r, p.batch(-1)) },
		"a sequence gap":           func(p transactor, r *kmsg.ProduceRequest) { with(r, p.batch(9)) },
		"the first sequence":       func(p transactor, r *kmsg.ProduceRequest) { with(r, p.batch(0)) },
		"a plain batch":            func(_ transactor, r *kmsg.ProduceRequest) { with(r, newBatch(1)) },
		"an idempotent batch":      func(p transactor, r *kmsg.ProduceRequest) { with(r, p.batch(2).with(plain)) },
		"an idempotent batch of a higher epoch": func(p transactor, r *kmsg.ProduceRequest) {
			p.epoch++
			with(r, p.batch(0).with(plain))
		},
		"a marker": func(p transactor, r *kmsg.ProduceRequest) {
			with(r, p.batch(2).with(func(b *batch) { b.Attributes |= controlBit }))
		},
		"acks=1":               func(_ transactor, r *kmsg.ProduceRequest) { r.Acks = 1 },
		"an unknown partition": func(_ transactor, r *kmsg.ProduceRequest) { r.Topics[0].Partitions[0].Partition = 9 },
		"a partition that is not added": func(p transactor, r *kmsg.ProduceRequest) {
			r.Topics[0].Partitions = append(r.Topics[0].Partitions, kmsg.ProduceRequestTopicPartition{Partition: 1, Records: p.batch(0).encode()})
		},
		"two producers": func(_ transactor, r *kmsg.ProduceRequest) {
			r.Topics[0].Partitions = append(r.Topics[0].Partitions, kmsg.ProduceRequestTopicPartition{Partition: 1, Records: other.batch(0).encode()})
		},
	}
	for _, name := range sortedKeys(cases) {
		for _, v := range []int16{10, 11, addingProduce} {
			for _, sequence := range []int32{0, 2} {
				p := s.newTransactor(fmt.Sprint(name, v, sequence))
				if p.do(p.addRequest(3, topic, 0)); sequence > 0 {
					p.begin(topic)
				}
				req := p.produceRequest(v, topic, 0, sequence)
				cases[name](p, req)
				if s.do(req, "a transactional batch has "+name, "a batch is sent again"); s.diverged {
					s.diverged = false // the offsets differ from here on
					topic = s.createTopic(fmt.Sprint("t", s.requests), 2)
				}
			}
		}
	}
}

var _ = condition("the largest timestamp is asked for with read_committed", func(r *kmsg.ListOffsetsRequest) bool {
	return r.IsolationLevel == 1 && len(r.Topics) == 1 && len(r.Topics[0].Partitions) == 1 && r.Topics[0].Partitions[0].Timestamp == -3
})

func TestReadCommitted(t *testing.T) {
	s := newScene(t)
	topic := s.createTopic("t", 1, oneSegment)
	a, b, open := s.newTransactor("a"), s.newTransactor("b"), s.newTransactor("open")
	a.begin(topic)                                         // 0 and 1
	b.begin(topic)                                         // 2 and 3
	s.do(s.produceRequest(topic, 0, newBatch(1).encode())) // 4
	b = b.end(5, false).begin(topic)                       // 5; 6 and 7
	a.end(3, false)                                        // 8
	b.end(5, true)                                         // 9
	a.do(a.produceRequest(addingProduce, topic, 0, 2))     // 10 and 11
	late := open.produceRequest(addingProduce, topic, 0, 0)
	late.Topics[0].Partitions[0].Records = open.batch(0).with(func(b *batch) {
		b.FirstTimestamp, b.MaxTimestamp = epochMillis+100, epochMillis+101
	}).encode()
	open.do(late)   // 12 and 13
	a.end(3, false) // 14
	look := func(from int64) {
		for offset := from; offset <= 17; offset++ {
			s.do(at(nth(int(offset), kmsg.Fetch), s.committedFetch(topic, offset, 0)))
			s.do(s.fetchRequest(topic, offset, 0))
			one := s.committedFetch(topic, offset, 0)
			one.MaxBytes = 1
			s.do(one)
		}
		for _, v := range versions(kmsg.ListOffsets) {
			for _, timestamp := range []int64{-4, -3, -2, -1, 0, epochMillis + 100, epochMillis + 200} {
				s.do(at(v, committedOffsets(topic, 0, timestamp)))
			}
		}
		s.do(listOffsetsRequest(topic, 0, -1))
		s.do(describeProducersRequest(topic, 0))
	}
	look(0)
	waiting := s.committedFetch(topic, 12, 0)
	waiting.MinBytes, waiting.MaxWaitMillis = 1, math.MaxInt32
	woken := s.connect().send(waiting)
	open.end(5, true)
	woken.await()
	look(10)

	// The log start may pass the beginning of an open transaction.
	topic = s.createTopic("deleted", 1, oneSegment)
	p := s.newTransactor("deleted").begin(topic)
	p.do(p.produceRequest(addingProduce, topic, 0, 2))
	s.do(deleteRecordsRequest(topic, 0, 2))
	s.do(committedOffsets(topic, 0, -1))
	s.do(s.committedFetch(topic, 2, 0))
	s.do(describeProducersRequest(topic, 0))
	p.end(5, false)
	s.do(s.committedFetch(topic, 2, 0), "after a duplicate batch, a sequence error or DeleteRecords")

	odd := s.committedFetch(topic, 2, 0)
	odd.IsolationLevel = 2
	s.do(odd, "an unknown isolation level")
	oddOffsets := listOffsetsRequest(topic, 0, -1)
	oddOffsets.IsolationLevel = 2
	s.do(oddOffsets, "an unknown isolation level")
}

func TestAbortByAnOperator(t *testing.T) {
	s := newScene(t)
	cases := map[string]func(transactor, *kmsg.WriteTxnMarkersRequestMarker){
		"open":                                 func(transactor, *kmsg.WriteTxnMarkersRequestMarker) {},
		"older epoch":                          func(_ transactor, m *kmsg.WriteTxnMarkersRequestMarker) { m.ProducerEpoch-- },
		"higher epoch":                         func(_ transactor, m *kmsg.WriteTxnMarkersRequestMarker) { m.ProducerEpoch++ },
		"other producer":                       func(_ transactor, m *kmsg.WriteTxnMarkersRequestMarker) { m.ProducerID += 1 << 40 },
		"ended":                                func(p transactor, _ *kmsg.WriteTxnMarkersRequestMarker) { p.end(3, true) },
		"the marker is a commit":               func(_ transactor, m *kmsg.WriteTxnMarkersRequestMarker) { m.Committed = true },
		"no coordinator":                       func(_ transactor, m *kmsg.WriteTxnMarkersRequestMarker) { m.CoordinatorEpoch = -1 },
		"the marker has transaction version 2": func(_ transactor, m *kmsg.WriteTxnMarkersRequestMarker) { m.TransactionVersion = 2 },
		"unknown topic":                        func(_ transactor, m *kmsg.WriteTxnMarkersRequestMarker) { m.Topics[0].Topic = s.name("absent") },
		"invalid topic":                        func(_ transactor, m *kmsg.WriteTxnMarkersRequestMarker) { m.Topics[0].Topic = "a/b" },
		"more partitions":                      func(_ transactor, m *kmsg.WriteTxnMarkersRequestMarker) { m.Topics[0].Partitions = []int32{0, 99, -1} },
	}
	for i, name := range sortedKeys(cases) {
		topic := s.createTopic(fmt.Sprint("t", i), 1, oneSegment)
		p := s.newTransactor(name).successor().begin(topic)
		req := p.abortRequest(nth(i, kmsg.WriteTxnMarkers), topic, 0)
		if cases[name](p, &req.Markers[0]); req.Markers[0].TransactionVersion > 0 {
			latest(req)
		}
		label := name
		if slices.Contains([]string{"higher epoch", "other producer", "ended"}, name) {
			label = "no transaction is open in that epoch"
		}
		if s.do(req, label); !s.diverged {
			s.do(s.committedFetch(topic, 0, 0))
			s.do(describeProducersRequest(topic, 0))
			s.do(p.describeRequest())
		}
		s.diverged = false
	}
	s.do(latest(&kmsg.WriteTxnMarkersRequest{}))
}

func TestDescribeAndListTransactions(t *testing.T) {
	s := newScene(t)
	topic := s.createTopic("t", 3)
	empty, open, committed := s.newTransactor("empty"), s.newTransactor("open").begin(topic), s.newTransactor("committed").begin(topic).end(5, true)
	s.do(s.produceRequest(topic, 1, newBatch(3).from(s.newProducer(), 0, 0).encode()))
	s.do(&kmsg.DescribeTransactionsRequest{})
	s.do(&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{open.id, s.name("absent"), empty.id, committed.id}})
	s.do(&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{open.id, open.id}}, "an id or a partition is named twice")
	s.do(&kmsg.DescribeProducersRequest{})
	s.do(describeProducersRequest(topic))
	s.do(describeProducersRequest(topic, 2, 1, 0, 3, -1))
	s.do(describeProducersRequest(topic, 0, 0), "an id or a partition is named twice")
	for _, name := range []string{s.name("absent"), "a/b", ""} {
		s.do(describeProducersRequest(name, 0))
	}
	for _, states := range [][]string{{"Ongoing"}, {"Empty", "CompleteCommit", "Empty"}, {"ongoing", "", "Nope", "Nope"}, {"Ongoing", "Nope"},
		{"PrepareCommit", "PrepareAbort", "CompleteAbort", "Dead", "PrepareEpochFence"}} {
		s.do(&kmsg.ListTransactionsRequest{StateFilters: states})
		s.do(&kmsg.ListTransactionsRequest{StateFilters: states, ProducerIDFilters: []int64{open.producer, empty.producer, -1}})
	}
	for _, millis := range []int64{math.MinInt64, -2, 3_600_000, math.MaxInt64} {
		s.do(&kmsg.ListTransactionsRequest{Version: 1, DurationFilterMillis: millis})
	}
	s.eventually(&kmsg.ListTransactionsRequest{Version: 1, DurationFilterMillis: 1}, nil)
	for _, pattern := range []string{"", "open", s.name("open"), s.name("(e|o).*"), s.name("o|") + s.name("open"), "(", "*", `(a)\1`, "(?=a)", "(?i)" + s.name("OPEN")} {
		s.do(&kmsg.ListTransactionsRequest{Version: 2, DurationFilterMillis: -1, TransactionalIDPattern: &pattern, StateFilters: []string{"Nope", "Ongoing", "Empty"}})
	}
	s.do(&kmsg.ListTransactionsRequest{Version: 2, DurationFilterMillis: -1, TransactionalIDPattern: new(strings.Repeat("a", 5000))}, "a pattern has more than 4,096 bytes")

	// A transaction outlives its topic.
	s.do(&kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: 60_000, TopicNames: []string{topic}})
	s.do(open.describeRequest())
	open.end(5, true)
	s.do(open.describeRequest())
}

func TestPendingOffsets(t *testing.T) {
	s := newScene(t)
	topic := s.createTopic("t", 3)
	for i, commit := range []bool{true, false} {
		p, other, group := s.newTransactor(fmt.Sprint("p", i)), s.newTransactor(fmt.Sprint("other", i)), s.name(fmt.Sprint("g", i))
		look := func() {
			for _, v := range []int16{1, 7, 8, 10} {
				s.do(stable(offsetFetchOf(s, v, group, topic, 0, 1, 2)))
				s.do(stable(offsetFetchOf(s, max(v, 2), group, "")))
			}
			s.do(offsetFetchOf(s, 9, group, topic, 0, 1, 2))
			s.do(offsetFetchOf(s, 9, group, ""))
			s.do(describeOf(group))
			s.do(latest(&kmsg.ListGroupsRequest{}))
		}
		p.do(p.commitRequest(addingCommit, group, topic, 10, 0, 1))
		look()
		s.do(commitOf(s, 9, group, topic, 20, 1, 2))
		look()
		other.do(other.commitRequest(addingCommit, group, topic, 30, 0, 2))
		other.end(5, true)
		look()
		p.do(p.commitRequest(addingCommit, group, topic, 40, 2))
		p = p.end(5, commit)
		look()

		p.do(p.commitRequest(addingCommit, group, topic, 50, 0, 1))
		s.do(offsetDeleteOf(group, topic, 0))
		look()
		p = p.end(5, commit)
		look()

		p.do(p.commitRequest(addingCommit, group, topic, 60, 0))
		s.do(&kmsg.DeleteGroupsRequest{Groups: []string{group}})
		look()
		p = p.end(5, commit)
		look()

		group += "-only"
		p.do(p.commitRequest(addingCommit, group, topic, 70, 0))
		p.end(5, commit)
		look()
	}
}

func offsetDeleteOf(group, topic string, partition int32) *kmsg.OffsetDeleteRequest {
	return &kmsg.OffsetDeleteRequest{Group: group, Topics: []kmsg.OffsetDeleteRequestTopic{
		{Topic: topic, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: partition}}},
	}}
}

func TestOddTransactionalCommits(t *testing.T) {
	s := newScene(t)
	topic, p := s.createTopic("t", 2), s.newTransactor("p")
	for _, group := range []string{"a", "b", "c"} { // all partitions of __consumer_offsets
		p.do(p.addGroupRequest(3, group))
	}
	for _, v := range versions(kmsg.TxnOffsetCommit) {
		group := s.name(fmt.Sprint("v", v))
		s.do(p.commitRequest(v, group, topic, 1, 0, 2, -1))
		s.do(p.commitRequest(v, group, topic, -5, 1, 1))
		s.do(p.commitRequest(v, group, topic, 1))
		s.do(p.commitRequest(v, group, s.name("absent"), 1, 0))
		s.do(p.commitRequest(v, "", topic, 1, 0))
		req := p.commitRequest(v, group, topic, 2, 0, 1)
		req.Topics[0].Partitions[0].Metadata, req.Topics[0].Partitions[1].Metadata = new(strings.Repeat("m", 4097)), new("m")
		req.Topics[0].Partitions[1].LeaderEpoch = 7
		s.do(req)
		fenced := p
		fenced.epoch++
		req.ProducerEpoch++
		s.do(req)
		s.do(fenced.commitRequest(v, group, topic, 1, 0, 2))
	}

	join := joinOf(9, s.name("classic"), topic)
	join.InstanceID = new("instance")
	joined := joinAlone(s, join)
	tryMembers := func(group string) {
		for _, member := range []string{"", joined.MemberID, "stranger"} {
			for _, instance := range []*string{nil, join.InstanceID, new("other")} {
				for _, generation := range []int32{-2, -1, 0, joined.Generation, joined.Generation + 1} {
					req := p.commitRequest(3, group, topic, 3, 0)
					req.MemberID, req.InstanceID, req.Generation = member, instance, generation
					s.do(req)
				}
			}
		}
	}
	tryMembers(s.name("unknown"))
	tryMembers(join.Group)
	s.do(syncOf(5, join, joined, []byte{}))
	tryMembers(join.Group)
	s.do(&kmsg.LeaveGroupRequest{Group: join.Group, MemberID: joined.MemberID})
	tryMembers(join.Group)
	p.end(3, true)
	for _, v := range versions(kmsg.TxnOffsetCommit) {
		s.do(offsetFetchOf(s, 9, s.name(fmt.Sprint("v", v)), ""))
	}
}

// Producers of both kinds write, commit offsets and take over from each other, and all is read back.
func TestRandomTransactions(t *testing.T) {
	sequences(t, 6, 80, func(s *scene) []func() {
		topic, group := s.createTopic("t", 2, oneSegment), s.name("g")
		type writer struct {
			transactor
			raising   bool
			sequences [2]int32
			open      bool
		}
		writers := []*writer{{transactor: s.newTransactor("a")}, {transactor: s.newTransactor("b"), raising: true}, {transactor: s.newTransactor("c"), raising: s.chance(50)}}
		continueAs := func(w *writer, next transactor) {
			if w.open = false; next != w.transactor {
				w.transactor, w.sequences = next, [2]int32{}
			}
		}
		produce := func() {
			w, partition, version := pick(s, writers...), pick[int32](s, 0, 1), pick[int16](s, 12, 13)
			if !w.raising {
				w.do(w.addRequest(3, topic, partition))
				version = pick[int16](s, 3, 10, 11)
			}
			w.do(w.produceRequest(version, topic, partition, w.sequences[partition]))
			w.sequences[partition], w.open = w.sequences[partition]+2, true
		}
		commit := func() {
			w, version := pick(s, writers...), int16(addingCommit)
			if !w.raising {
				w.do(w.addGroupRequest(3, group))
				version = pick[int16](s, 0, 3, 4)
			}
			w.do(w.commitRequest(version, group, topic, int64(s.requests), pick[int32](s, 0, 1)))
			w.open = true
		}
		end := func() {
			w, version := pick(s, writers...), int16(raisingEnd)
			if !w.raising {
				version = pick[int16](s, 0, 2, 4)
			}
			if w.open {
				continueAs(w, w.end(version, s.chance(50)))
			}
		}
		takeOver := func() {
			w := pick(s, writers...)
			continueAs(w, w.successor())
		}
		plain := func() {
			s.do(s.produceRequest(topic, pick[int32](s, 0, 1), newBatch(1).encode()))
			s.do(commitOf(s, 9, group, topic, int64(s.requests), pick[int32](s, 0, 1)))
		}
		read := func() {
			s.do(s.anyVersion(s.committedFetch(topic, s.rand.Int64N(12), 0, 1)))
			s.do(s.anyVersion(committedOffsets(topic, pick[int32](s, 0, 1), -1)))
			s.do(s.anyVersion(stable(offsetFetchOf(s, 0, group, topic, 0, 1))))
			s.do(describeProducersRequest(topic, 0, 1))
			s.do(pick(s, writers...).describeRequest())
		}
		return []func(){produce, produce, produce, commit, end, end, end, takeOver, plain, read, read}
	})
}
