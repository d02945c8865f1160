package api

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/routing"
)

// scene is one play of a script, on virtual time. Its broker is the first of five, hostN:9092 in
// rackN, of which 4 and 5 are down. All leaders are in term 5. The topics are
//
//	t                   3 partitions on 1 and 2; partition 1 has k=a to k=d with the timestamps 1000
//	                    to 1003 and the terms 3, 4, 5, 5, and starts at offset 1
//	away                2 partitions on 2, 1 and 4
//	__consumer_offsets  1 partition on 1
type scene struct {
	node       *testNode
	t          *testing.T
	fake       *sceneCluster
	conn       net.Conn
	variables  map[string]string
	topicNames map[[16]byte]string

	response kmsg.Response // the last one
	took     time.Duration
	onWire   []string // its fields
	matched  []string // those that were as expected, and not their default

	// Of all responses of the script's own API:
	expected, set map[string]bool // fields that were matched, and that were not their default
	rejections    []string
}

// play runs a script; change alters the requests of its API before they are sent. The error is the
// first thing that is not as the script says.
func (script *apiScript) play(t *testing.T, version int16, change func(kmsg.Request), strangeTags bool) (s *scene, err error) {
	synctest.Test(t, func(t *testing.T) {
		s = newScene(t)
		asked, own := false, false
		for i, step := range script.steps {
			due := inVersions(step.versions, version)
			if step.verb == ">" {
				asked, own = due, step.other == nil
			}
			switch {
			case !due:
			case step.verb == "=":
				err = s.act(step.text)
			case step.verb == ">":
				req := s.request(script.api, version, step)
				if own {
					change(req)
				}
				if err = s.ask(req, strangeTags); err == nil {
					err = s.note(step, i+1 < len(script.steps) && script.steps[i+1].verb == "<")
				}
			case asked:
				s.matched = nil
				err = s.expectStruct(reflect.ValueOf(s.response).Elem(), "", step.fields)
				for _, path := range s.matched {
					s.expected[path] = s.expected[path] || own
				}
			}
			if err != nil {
				err = fmt.Errorf("%s: %w", step.where, err)
				return
			}
		}
	})
	return s, err
}

func newScene(t *testing.T) *scene {
	s := &scene{t: t, fake: newSceneCluster(t), variables: map[string]string{"$long": strings.Repeat("x", 5000)}, topicNames: map[[16]byte]string{},
		expected: map[string]bool{}, set: map[string]bool{}}
	s.node = newNode(t, apitest.Options{Cluster: s.fake.Cluster, Advertised: "host1:9092", Settings: map[string]string{
		"millrace.compression": "none", "group.initial.rebalance.delay.ms": "0", "max.request.partition.size.limit": "4", "offset.metadata.max.bytes": "10",
	}}, s.fake)
	s.node.Topic(t, "t", 3, nil, 1, 2)
	s.node.Topic(t, "away", 2, nil, 2, 1, 4)
	s.node.Topic(t, offsetsTopic, 1, nil)
	records := s.fake.Replica("t", 1).Records
	for i, record := range []string{"k=a", "k=b", "k=c", "k=d"} {
		records.Append(scriptBatch(record, int64(1000+i)), segment.Term(min(3+i, 5)))
	}
	records.Start = 1
	s.node.run(t)
	s.node.ListenOnPipes(t, s.node.listener, 0)
	s.conn = s.node.Dial().Conn
	t.Cleanup(func() { s.conn.Close() })
	s.settle()
	return s
}

// settle lets the broker finish what it does, and learns the ids of new topics.
func (s *scene) settle() {
	synctest.Wait()
	for topic := range s.fake.View().Topics() {
		s.topicNames[topic.ID] = topic.Name
	}
}

// topicID is the id of a topic, or one that no topic has.
func (s *scene) topicID(name string) [16]byte {
	if topic, ok := s.fake.View().TopicNamed(name); ok {
		return topic.ID
	}
	id := segment.NewTopicID()
	s.topicNames[id] = name
	return id
}

func (s *scene) request(api *row, version int16, step scriptStep) kmsg.Request {
	if step.other != nil {
		api, version = step.other, step.other.max
	}
	req := kmsg.RequestForKey(api.key)
	req.SetVersion(version)
	s.write(reflect.ValueOf(req).Elem(), "", step.fields)
	return req
}

// ask sends a request and reads its response.
func (s *scene) ask(req kmsg.Request, strangeTags bool) error {
	out := apitest.Frame(1, req)
	if strangeTags && req.IsFlexible() {
		eachField(reflect.ValueOf(req), "", func(_ string, field, _ reflect.Value) {
			if tags, ok := field.Addr().Interface().(*kmsg.Tags); ok {
				tags.Set(777, []byte("of a later version"))
			}
		})
		const headerTags = 18 // behind the client id
		out = slices.Replace(apitest.Frame(1, req), headerTags, headerTags+1, 1, 77, 2, 'h', 'i')
		binary.BigEndian.PutUint32(out, uint32(len(out)-4))
	}
	began := time.Now()
	s.conn.SetDeadline(began.Add(5 * time.Minute))
	if _, err := s.conn.Write(out); err != nil {
		return err
	}
	var head [8]byte
	if _, err := io.ReadFull(s.conn, head[:]); err != nil {
		return err
	}
	body := make([]byte, binary.BigEndian.Uint32(head[:])-4)
	if _, err := io.ReadFull(s.conn, body); err != nil {
		return err
	}
	s.response, s.took = apitest.DecodeResponse(s.t, req, body), time.Since(began)
	s.onWire = fieldsOnWire(s.response)
	s.settle()
	return nil
}

// note records the fields of the last response. Unless the script checks that response, it must
// have no error.
func (s *scene) note(step scriptStep, judged bool) error {
	rejections := s.errorsIn(s.response)
	if len(rejections) > 0 && !judged {
		return fmt.Errorf("refused: %q", rejections)
	}
	if step.other != nil {
		return nil
	}
	if len(rejections) > 0 {
		s.rejections = append(s.rejections, step.about+" | "+strings.Join(rejections, "; "))
	}
	eachField(reflect.ValueOf(s.response), "", func(path string, field, standard reflect.Value) {
		if !s.set[path] && !holdsStructs(field.Type()) {
			s.set[path] = s.show(field, path) != s.show(standard, path)
		}
	})
	return nil
}

// act does what a line with "=" says.
func (s *scene) act(line string) error {
	defer s.settle()
	topic, _ := s.fake.View().TopicNamed("t")
	switch verb, argument, _ := strings.Cut(line, " "); verb {
	case "all-up":
		s.fake.Mu.Lock()
		defer s.fake.Mu.Unlock()
		s.fake.Up[4], s.fake.Up[5] = true, true
	case "transaction-coordinator": // for every id
		s.node.coordinateTransactions(s.t)
	case "sasl": // a new connection, to the listener of a loginNode
		s.conn.Close()
		s.node.Listener.Drain(0)
		s.conn = s.node.listenWithLogin(s.t, 0).Dial().Conn
	case "wait":
		d, err := time.ParseDuration(argument)
		time.Sleep(d)
		return err
	case "unconfirmed", "confirmed": // a broker, with the next level
		node, _ := strconv.Atoi(argument)
		s.fake.Mu.Lock()
		s.fake.Unconfirmed = metadata.NodeID(node)
		s.fake.Mu.Unlock()
		if verb == "confirmed" {
			s.fake.MustChange(&metadata.ConfirmLevel{Node: metadata.NodeID(node), Incarnation: metadata.Incarnation(node), Level: metadata.NewestLevel})
		}
	case "took": // the last response
		if s.took.String() != argument {
			return fmt.Errorf("it took %v", s.took)
		}
	case "logged":
		if !strings.Contains(s.node.Log(), argument) {
			return fmt.Errorf("the log is %s", s.node.Log())
		}
	case "hang": // nothing is committed any more
		s.fake.hung.Store(true)
	case "no-elections": // in partitions that are added
		s.fake.noElections.Store(true)
	case "unready": // the leader of t/1
		s.fake.Replica("t", 1).Role.Store(&replication.Leadership{Leader: true, Term: 5})
	case "transactions": // in t/1: one of producer 7 that is aborted, and a millisecond later an open one of 8
		s.fake.Replica("t", 1).Fill(apitest.TransactionalBatch(7, 2, 0, "aborted"), apitest.Marker(7, 2, false))
		apitest.Elapse(time.Millisecond)
		s.fake.Replica("t", 1).Fill(apitest.TransactionalBatch(8, 3, 9, "open"))
	case "batch-of-two": // in t/1
		s.fake.Replica("t", 1).Fill(segment.Build(make([]segment.Record, 2), segment.BuildOptions{}))
	case "hand-over": // t/1
		return s.fake.Cluster.MoveLeader(s.t.Context(), topic.ID, 1, 2)
	case "leaderless": // t/1
		return s.fake.Cluster.MoveLeader(s.t.Context(), topic.ID, 1, replication.NoLeader)
	case "no-coordinator": // for group g, while the group of the empty name has one
		old, _ := s.fake.View().TopicNamed(offsetsTopic)
		s.fake.MustChange(&metadata.DeleteTopic{ID: old.ID})
		offsets := s.node.Topic(s.t, offsetsTopic, 2, nil)
		return s.fake.Cluster.MoveLeader(s.t.Context(), offsets.ID, 1, replication.NoLeader)
	case "reload": // the coordinator, without an end
		s.fake.Replica(offsetsTopic, 0).Set(func(p *apitest.Partition) { p.Records.ReadErr = io.ErrUnexpectedEOF })
		s.reload()
	case "unreadable-position": // of group g in t/1
		key := []byte("\x00\x01\x00\x01g\x00\x01t\x00\x00\x00\x01")
		s.fake.Replica(offsetsTopic, 0).Fill(segment.Build([]segment.Record{{Key: key, Value: []byte{0, 99}}}, segment.BuildOptions{}))
		s.reload()
	case "corrupt-share-state": // of group q in t/1
		key := fmt.Appendf(nil, "\x27\x12\x02q%s\x00\x00\x00\x01", topic.ID[:])
		s.fake.Replica(offsetsTopic, 0).Fill(segment.Build([]segment.Record{{Key: key, Value: []byte{0, 99}}}, segment.BuildOptions{}))
		s.reload()
	case "commit": // for t/1 in group g, by a client that does not wait
		commit := kmsg.NewPtrOffsetCommitRequest()
		commit.Group, commit.Topics = "g", []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: 1, Offset: 99}}}}
		ctx, cancel := context.WithCancel(s.t.Context())
		cancel()
		r := newRequest(commit)
		r.client.number, r.client.caller = 2, s.node.Caller(r.client.Session)
		_, err := s.node.h.groups.forward(ctx, r)
		return err
	default:
		s.t.Fatalf("nobody knows how to %s", line)
	}
	return nil
}

func (s *scene) reload() {
	s.node.h.groups.coordinator.Resign(0)
	s.node.h.groups.coordinator.Lead(0, 5)
}

// sceneCluster is a Cluster that can hang.
type sceneCluster struct {
	*apitest.Cluster
	hung, noElections atomic.Bool
}

func newSceneCluster(t *testing.T) *sceneCluster {
	c := apitest.NewCluster(t, 0)
	for id := metadata.NodeID(1); id <= 5; id++ {
		c.MustChange(&metadata.RegisterBroker{Node: id, Incarnation: metadata.Incarnation(id), Session: 1, Start: 1,
			RPCAddress: fmt.Sprintf("host%d:33145", id), KafkaAddress: fmt.Sprintf("host%d:9092", id), Rack: fmt.Sprint("rack", id),
			Version: metadata.JoinVersion("", metadata.NewestLevel)})
		c.Up[id] = id < 4
	}
	c.QuorumState = replication.Quorum{Leader: 1, Term: 7, Commit: 40, Members: []replication.QuorumMember{
		{Node: 1, Incarnation: 1, Voter: true, Last: 41, HeardAt: time.UnixMilli(11), CaughtUpAt: time.UnixMilli(12)},
		{Node: 2, Incarnation: 2, Last: 30, HeardAt: time.UnixMilli(21), CaughtUpAt: time.UnixMilli(22)}}}
	return &sceneCluster{Cluster: c}
}

func (c *sceneCluster) wait(ctx context.Context) context.Context {
	if c.hung.Load() {
		<-ctx.Done()
	}
	return ctx
}

func (c *sceneCluster) Change(ctx context.Context, cmd metadata.Command) (metadata.Result, error) {
	result, err := c.Cluster.Change(c.wait(ctx), cmd)
	if added, ok := cmd.(*metadata.AddPartitions); ok && err == nil && !c.noElections.Load() {
		c.MustChange(&metadata.AnnouncePartitions{Topic: added.Topic, Count: added.First + int32(len(added.Partitions))})
	}
	return result, err
}

func (c *sceneCluster) MoveLeader(ctx context.Context, topic segment.TopicID, number int32, to metadata.NodeID) error {
	return c.Cluster.MoveLeader(c.wait(ctx), topic, number, to)
}

func (c *sceneCluster) Quorum(ctx context.Context) (replication.Quorum, error) {
	return c.QuorumState, c.wait(ctx).Err()
}

func (c *sceneCluster) DiskSpace() (d replication.DiskSpace) {
	d.Total, d.Free = 9000, 4000
	return d
}

func (c *sceneCluster) Partition(topic segment.TopicID, number int32) (routing.Partition, bool) {
	p, ok := c.Cluster.Partition(topic, number)
	if c.hung.Load() {
		p = hungPartition{p}
	}
	return p, ok
}

type hungPartition struct{ routing.Partition }

func (hungPartition) Propose(context.Context, []byte, replication.Guard) routing.Proposal {
	return &apitest.Proposal{}
}

func (hungPartition) Trim(ctx context.Context, _ segment.Offset) (segment.Offset, error) {
	<-ctx.Done()
	return 0, ctx.Err()
}
