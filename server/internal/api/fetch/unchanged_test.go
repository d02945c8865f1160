package fetch

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/auth/quota"
	"github.com/millrace/millrace/server/internal/metrics"
	"github.com/millrace/millrace/server/internal/nearest"
	"github.com/millrace/millrace/server/internal/network"
	"github.com/millrace/millrace/server/internal/routing"
)

const (
	modelPartitions = 3 // of each of two topics
	modelFetches    = 200
	modelWait       = 100 * time.Millisecond
)

// Two consumers send the same requests while the cluster changes at random, before and during their
// waits. The broker of one reads and subscribes to every partition each time. Both must get the same
// responses at the same moments.
func TestSkippingMatchesFullReads(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newModel(t, seed)
				for range modelFetches {
					m.step()
				}

				skipping, full := m.skipping.lookups.Load(), m.full.lookups.Load()
				if m.rack == "" && skipping > full*3/4 {
					t.Errorf("%d lookups of replicas, and %d with full reads: want at most three quarters", skipping, full)
				}
			})
		})
	}
}

func TestFetchSeesALoadThatEndsBeforeItSubscribes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(t, 0)
		p := m.replica("a", 0)
		p.Fill(apitest.Batch(1))
		p.Set(func(p *apitest.Partition) { p.Records.Start = 1 })
		p.loading.Store(true)
		p.local().OnSubscribe = func() { p.loading.Store(false) }

		request := apitest.FetchAll("a", 1)
		request.SessionEpoch = fetchInitial
		got := m.skipping.fetch(t, *request)
		if got.took > 0 || len(got.body.Topics[0].Partitions[0].RecordBatches) == 0 {
			t.Errorf("%+v, want the record at once", got)
		}
	})
}

// model is a broker with two handlers, and the state that their consumers share.
type model struct {
	*apitest.Node
	t        *testing.T
	random   *rand.Rand
	replicas atomic.Pointer[map[routing.PartitionID]*modelReplica]
	spares   int32 // how many logs of the topic "spare" are used
	history  []string

	skipping, full *modelConsumer

	rack      string
	isolation int8
	epoch     int32 // of the sessions
	positions map[sessionKey]position
	told      map[sessionKey]position // what the sessions have
}

// position is what a consumer asks of a partition.
type position struct {
	offset int64
	epoch  int32
}

// modelConsumer is a connection and the handler that serves it.
type modelConsumer struct {
	handler *Handler
	quotas  *quota.Connection
	lookups atomic.Int64
	conn    *apitest.Client
	session int32
}

func newModel(t *testing.T, seed uint64) *model {
	cluster := apitest.NewRackedCluster(t, "r1", "r2", "r3")
	settings := map[string]string{"replica.selector.class": configs.RackAwareSelector}
	m := &model{
		Node: apitest.NewNode(t, apitest.Options{Cluster: cluster, Settings: settings}),
		t:    t, random: rand.New(rand.NewPCG(seed, 0)), isolation: int8(seed % 2),
		positions: map[sessionKey]position{},
	}
	if seed%6 == 5 {
		m.rack = "r2"
	}

	m.replicas.Store(&map[routing.PartitionID]*modelReplica{})
	m.Topic(t, "spare", modelFetches, nil)
	m.createTopic("a")
	m.createTopic("b")
	for _, p := range *m.replicas.Load() {
		m.positions[p.key()] = position{epoch: -1}
	}
	cluster.MustChange(&metadata.CreateACLs{ACLs: []metadata.ACL{{
		ResourceType: int8(acl.Topic), PatternType: int8(kmsg.ACLResourcePatternTypeLiteral), Resource: "a",
		Principal: "User:*", Host: "*", Operation: int8(acl.Read), Permission: int8(kmsg.ACLPermissionTypeAllow),
	}}})

	m.skipping, m.full = m.newConsumer(false), m.newConsumer(true)
	consumers := map[string]*modelConsumer{"10.0.0.1": m.skipping, "10.0.0.2": m.full}
	m.ListenOnPipes(t, m.SingleAPI(kmsg.Fetch, network.LongPoll, func(s *network.Session) apitest.Begin {
		c, caller := consumers[s.Host()], m.Caller(s)
		return func(_ context.Context, in *network.Request) apitest.Respond {
			return func(ctx context.Context) (*network.Response, error) {
				usage := c.quotas.Begin("", "test")
				return c.handler.Handle(ctx, in, Client{Session: s, Caller: caller, Usage: &usage})
			}
		}
	}), 1024)
	for host, c := range consumers {
		c.conn = m.DialFrom(host)
	}
	return m
}

func (m *model) newConsumer(fullReads bool) *modelConsumer {
	c := &modelConsumer{quotas: quota.New(m.Cluster.View, m.Logger).Connection()}
	listeners := []routing.Listener{{Name: routing.Plaintext, Protocol: routing.Plaintext, Address: func(local string) string { return local }}}
	router := routing.New(m.Stopping, modelCluster{m.Cluster, &m.replicas, fullReads, &c.lookups}, listeners, m.Logger)
	go router.Run(m.t.Context())

	c.handler = New(Deps{
		Router: router, Nearest: nearest.New(router, m.Cluster, true), Configs: m.Configs, Memory: m.Memory,
		Meter: metrics.New(nil), Logger: m.Logger, Draining: m.Draining,
	})
	return c
}

func (p *modelReplica) key() sessionKey {
	return sessionKey{routing.TopicRef{Name: p.topic.Name}, p.number}
}

// createTopic creates a topic that this broker leads, with no follower in sync.
func (m *model) createTopic(name string) {
	topic := m.Topic(m.t, name, modelPartitions, nil, 1, 2, 3)
	for number := range int32(modelPartitions) {
		fake := m.Cluster.Replica(name, number)
		m.Cluster.SetInSync(topic, number, 1, 1)
		m.startReplica(topic, number, fake)
	}
}

// startReplica publishes a new replica with the log of holder.
func (m *model) startReplica(topic *metadata.Topic, number int32, holder *apitest.Partition) {
	p := &modelReplica{Partition: m.Cluster.Replica(topic.Name, number), topic: topic, number: number}
	p.holder.Store(holder)
	p.archived.Store(topic.Name == "a")

	replicas := maps.Clone(*m.replicas.Load())
	replicas[routing.PartitionID{Topic: topic.ID, Partition: number}] = p
	m.replicas.Store(&replicas)
}

func (m *model) replica(name string, number int32) *modelReplica {
	topic, _ := m.Cluster.View().TopicNamed(name)
	return (*m.replicas.Load())[routing.PartitionID{Topic: topic.ID, Partition: number}]
}

// copyLog returns a spare replica with the same records.
func (m *model) copyLog(p *modelReplica) *apitest.Partition {
	spare := m.Cluster.Replica("spare", m.spares)
	m.spares++
	for _, frame := range p.local().Stored() {
		spare.Fill(bytes.Clone(frame))
	}
	spare.Records.Start = p.local().StartOffset()
	return spare
}

// modelChange changes something about a partition. If it returns a function, that ends the change
// after the fetch.
type modelChange func(m *model, p *modelReplica) (undo func())

var modelChanges = map[string]modelChange{
	"nothing": func(*model, *modelReplica) func() { return nil },
	"append": func(_ *model, p *modelReplica) func() {
		p.local().Append(apitest.Batch(1), 5)
		return nil
	},
	"open a transaction": func(_ *model, p *modelReplica) func() {
		p.local().Append(apitest.TransactionalBatch(1, 0, 0, "v"), 5)
		return nil
	},
	"end a transaction": func(m *model, p *modelReplica) func() {
		p.local().Append(apitest.Marker(1, 0, m.random.IntN(2) == 0), 5)
		return nil
	},
	"append to all": func(m *model, p *modelReplica) func() {
		return func() { // between two fetches, since it is not one step
			for number := range int32(modelPartitions) {
				m.replica(p.topic.Name, number).local().Append(apitest.Batch(1), 5)
			}
		}
	},
	"trim": func(m *model, p *modelReplica) func() {
		_, err := p.holder.Load().Trim(m.t.Context(), p.local().HighWatermark())
		apitest.Must(m.t, err)
		return nil
	},
	"delete records": func(m *model, p *modelReplica) func() {
		start, err := p.holder.Load().Trim(m.t.Context(), p.local().HighWatermark())
		apitest.Must(m.t, err)
		p.archiveStart.Store(int64(start))
		return nil
	},
	"expire in the archive": func(_ *model, p *modelReplica) func() {
		p.archiveStart.Add(1)
		return nil
	},
	"doubt the start": func(_ *model, p *modelReplica) func() {
		p.startUnknown.Store(true)
		return func() { p.startUnknown.Store(false) }
	},
	"end a load": func(_ *model, p *modelReplica) func() {
		p.loading.Store(false)
		p.local().Wake()
		return func() { p.loading.Store(true) }
	},
	"begin a term": func(m *model, p *modelReplica) func() {
		m.setRole(p, replication.Leadership{Leader: true, Ready: true, Term: p.Leadership().Term + 1})
		return nil
	},
	"lose the leadership": func(m *model, p *modelReplica) func() {
		before := p.Leadership()
		m.setRole(p, replication.Leadership{})
		return func() { m.setRole(p, before) }
	},
	"be not ready": func(m *model, p *modelReplica) func() {
		before := p.Leadership()
		m.setRole(p, replication.Leadership{Leader: true, Term: before.Term})
		return func() { m.setRole(p, before) }
	},
	"fail": func(m *model, p *modelReplica) func() {
		p.Set(func(p *apitest.Partition) { p.Failed = errors.New("the disk failed") })
		m.Cluster.Notify()
		return func() { p.Set(func(p *apitest.Partition) { p.Failed = nil }) }
	},
	"restart": func(m *model, p *modelReplica) func() {
		p.stopped.Store(true)
		m.Cluster.Notify()
		return func() { m.startReplica(p.topic, p.number, m.copyLog(p)) }
	},
	"replace the log": func(m *model, p *modelReplica) func() {
		old := p.local()
		p.holder.Store(m.copyLog(p))
		old.Wake() // as closing it does
		return nil
	},
	"delete the topic": func(m *model, p *modelReplica) func() {
		m.Cluster.MustChange(&metadata.DeleteTopic{ID: p.topic.ID})
		return func() { m.createTopic(p.topic.Name) }
	},
	"create the topic again": func(m *model, p *modelReplica) func() {
		return func() { // between two fetches, so that none sees the topic missing
			m.Cluster.MustChange(&metadata.DeleteTopic{ID: p.topic.ID})
			m.createTopic(p.topic.Name)
		}
	},
	"deny topic b": func(m *model, _ *modelReplica) func() {
		m.Cluster.MustChange(&metadata.SetSwitches{Switches: metadata.Switches{Authorizer: metadata.AuthorizerEnforce}})
		return func() { m.Cluster.MustChange(&metadata.SetSwitches{}) }
	},
	"prefer a follower": func(m *model, p *modelReplica) func() {
		m.Cluster.SetInSync(p.topic, p.number, 1, 1, 2)
		m.Cluster.Notify()
		return func() { m.Cluster.SetInSync(p.topic, p.number, 1, 1) }
	},
	"switch the quota": func(m *model, _ *modelReplica) func() {
		change := &metadata.AlterQuotas{Entity: metadata.QuotaEntity{ClientID: metadata.QuotaName{Set: true, Name: "test"}}}
		if m.random.IntN(3) == 0 {
			change.Set = map[string]float64{quota.FetchedBytes.String(): 100}
		} else {
			change.Remove = []string{quota.FetchedBytes.String()}
		}
		m.Cluster.MustChange(change)
		return nil
	},
	"seek": func(m *model, p *modelReplica) func() {
		offset := m.random.Int64N(int64(p.local().NextOffset())+3) - 1
		m.positions[p.key()] = position{offset: offset, epoch: int32(p.Leadership().Term)}
		return nil
	},
	"pause": func(m *model, p *modelReplica) func() {
		if len(m.positions) > 4 {
			delete(m.positions, p.key())
		}
		return nil
	},
	"pause the topic": func(m *model, p *modelReplica) func() {
		before := maps.Clone(m.positions)
		maps.DeleteFunc(m.positions, func(key sessionKey, _ position) bool { return key.ref.Name == p.topic.Name })
		return func() { m.positions = before }
	},
}

func (m *model) setRole(p *modelReplica, role replication.Leadership) {
	p.Role.Store(&role)
	m.Cluster.Notify()
}

// step makes one change and one fetch of each consumer, and compares the responses.
func (m *model) step() {
	names := slices.Sorted(maps.Keys(modelChanges))
	name := names[m.random.IntN(len(names))]
	if m.random.IntN(4) == 0 {
		name = "append"
	}
	p := m.replica([]string{"a", "b"}[m.random.IntN(2)], m.random.Int32N(modelPartitions))
	duringWait := m.random.IntN(2) == 0
	m.history = append(m.history, fmt.Sprintf("%s (%s/%d, during the wait: %t)", name, p.topic.Name, p.number, duringWait))

	var undo func()
	if !duringWait {
		undo = modelChanges[name](m, p)
		synctest.Wait()
	}

	m.full.dropWatchers()
	request := m.nextRequest()
	var got, want timedResponse
	var fetches sync.WaitGroup
	fetches.Go(func() { got = m.skipping.fetch(m.t, *request) })
	fetches.Go(func() { want = m.full.fetch(m.t, *request) })

	if duringWait {
		apitest.Elapse(modelWait / 3)
		undo = modelChanges[name](m, p)
	}
	fetches.Wait()
	synctest.Wait()

	if !reflect.DeepEqual(got, want) {
		recent := m.history[max(len(m.history)-5, 0):]
		m.t.Fatalf("fetch %d, after %q:\n got %+v\nwant %+v", len(m.history), recent, got, want)
	}
	if undo != nil {
		undo()
		synctest.Wait()
	}
	m.consume(&got.body)
}

// nextRequest returns a request with the positions that the sessions do not have yet.
func (m *model) nextRequest() *kmsg.FetchRequest {
	request := apitest.FetchRequest(12, nil)
	request.SessionEpoch = m.epoch
	request.Rack = m.rack
	request.IsolationLevel = m.isolation
	request.MaxWaitMillis = int32(modelWait.Milliseconds())
	m.epoch++

	switch m.random.IntN(20) {
	case 0, 1, 2, 3:
		request.MaxBytes = 1 // all but one partition are left out
	case 4, 5:
		request.MinBytes = 200
	case 6:
		request.MaxWaitMillis = 0
	case 7:
		request.IsolationLevel = int8(m.random.IntN(3)) // 2 is invalid
	}

	for _, name := range []string{"a", "b"} {
		for number := range int32(modelPartitions) {
			key := sessionKey{routing.TopicRef{Name: name}, number}
			now, wanted := m.positions[key]
			before, had := m.told[key]
			switch {
			case had && !wanted:
				forgotten := kmsg.FetchRequestForgottenTopic{Topic: name, Partitions: []int32{number}}
				request.ForgottenTopics = append(request.ForgottenTopics, forgotten)
			case wanted && (!had || now != before):
				topic := apitest.FetchTopic(name, segment.TopicID{}, number)
				topic.Partitions[0].FetchOffset = now.offset
				topic.Partitions[0].CurrentLeaderEpoch = now.epoch
				request.Topics = append(request.Topics, *topic)
			}
		}
	}
	m.told = maps.Clone(m.positions)
	return request
}

// consume moves the positions past the records of a response, and corrects those that it rejects.
func (m *model) consume(response *kmsg.FetchResponse) {
	for _, topic := range response.Topics {
		for _, got := range topic.Partitions {
			p := m.replica(topic.Topic, got.Partition)
			at, wanted := m.positions[p.key()]
			if !wanted {
				continue
			}

			switch got.ErrorCode {
			case kerr.OffsetOutOfRange.Code:
				at.offset = int64(p.local().StartOffset())
			case kerr.FencedLeaderEpoch.Code, kerr.UnknownLeaderEpoch.Code:
				at.epoch = int32(p.Leadership().Term)
			}
			for rest := got.RecordBatches; len(rest) > 0; {
				header, err := segment.DecodeHeader(rest)
				apitest.Must(m.t, err)
				at.offset = int64(header.NextOffset())
				rest = rest[header.FrameSize():]
			}
			m.positions[p.key()] = at
		}
	}
}

// timedResponse is a response without its session's id, and how long it took.
type timedResponse struct {
	took time.Duration
	body kmsg.FetchResponse
}

func (c *modelConsumer) fetch(t *testing.T, request kmsg.FetchRequest) timedResponse {
	request.SessionID = c.session
	began := time.Now()
	response := c.conn.Request(t, &request).(*kmsg.FetchResponse)
	if response.SessionID == 0 {
		t.Errorf("the session has ended, with code %d", response.ErrorCode)
	}

	c.session = response.SessionID
	response.SessionID = 0
	return timedResponse{time.Since(began), *response}
}

// dropWatchers makes the next fetch subscribe anew.
func (c *modelConsumer) dropWatchers() {
	cache := c.handler.sessions
	cache.mu.Lock()
	defer cache.mu.Unlock()
	for _, place := range cache.byID {
		cache.dropWatcherLocked(place.Value.(*storedSession))
	}
}
