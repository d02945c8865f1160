package server

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/inprocess/hook"
	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/metamodel"
	"github.com/millrace/millrace/internal/unsynced"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/server/internal/admission"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/http/monitoring"
)

// Each metric that a broker shows is moved by a known amount in one of these scenes.
func TestEveryMetricMoves(t *testing.T) {
	var seen, moved sync.Map
	var playing sync.WaitGroup // they mostly wait, for which t.Parallel has too few places
	for name, scene := range map[string]func(scraper){
		"hanging transaction": scraper.hangingTransaction,
		"traffic":             scraper.traffic, "groups": scraper.groups, "cluster": scraper.cluster, "names": scraper.names, "limits": scraper.limits,
		"volume": scraper.volume, "hung reads": scraper.hungReads, "damage": scraper.damage, "healing": scraper.healing,
		"levels": scraper.levels, "transactions": scraper.transactions, "security": scraper.security, "schemas": scraper.schemas,
		"schedules": scraper.schedules, "zones": scraper.zones, "producers": scraper.producers,
	} {
		playing.Go(func() { t.Run(name, func(t *testing.T) { scene(scraper{t, &seen, &moved}) }) })
	}
	playing.Wait()
	complete := !t.Failed()
	for name := range seen.Range {
		if _, ok := moved.Load(name); !ok && complete {
			t.Errorf("no scene moves %s", name)
		}
	}
}

const (
	lagRecords = `consumer_group_lag_records{group="g",topic="t"}`
	lagSeconds = `consumer_group_lag_seconds{group="g",topic="t"}`
)

func (s scraper) traffic() {
	b := openBroker(s, testConfig(s))
	was := s.rose(nil, series{`build_info{goversion="` + runtime.Version() + `",version="test"}`: 1, "cluster_controller": 1}, b)
	w := apitest.Dial(s, b.KafkaAddr())
	defer w.Close()
	w.Request(s, &kmsg.ApiVersionsRequest{}) // the broker closes a connection that stays silent
	s.create(b, "t", []int32{1}, []int32{1})
	s.rose(was, series{"cluster_topics": 1, "cluster_partitions": 2, "partition_leaders": 2, `limit_used{setting="millrace.max.topics"}`: 1,
		"raft_leadership_changes_total": 2, `kafka_connections{listener="plaintext"}`: 1}, b)
	was = s.scrape(b) // the sources of one scrape are not of one moment

	batch := segment.Build(make([]segment.Record, 7), segment.BuildOptions{Codec: segment.CodecGzip, Producer: &segment.Producer{ID: 5}})
	produce, size := apitest.ProduceRequest("t", 0, batch), float64(len(batch))
	w.Send(s, produce)
	_, answer := w.Receive(s)
	was = s.rose(was, series{
		`topic_records_produced_total{topic="t"}`: 7, `topic_produced_bytes_total{topic="t"}`: size, `topic_size_bytes{topic="t"}`: size,
		`kafka_requests_total{api="Produce",error="NONE"}`: 1, `kafka_request_duration_seconds_count{api="Produce"}`: 1,
		"raft_commit_duration_seconds_count": 1, "storage_append_duration_seconds_count": 1, "storage_fsync_duration_seconds_count": 1,
		`kafka_received_bytes_total{listener="plaintext"}`: float64(len(apitest.Frame(0, produce))),
		`kafka_sent_bytes_total{listener="plaintext"}`:     float64(8 + len(answer)),
	}, b)

	w.Request(s, produce) // a duplicate
	w.Request(s, apitest.ProduceRequest("absent", 0, batch))
	w.Request(s, apitest.CreateRequest("t", 1, 1))
	w.Request(s, apitest.FetchRequest(12, apitest.FetchTopic("t", segment.TopicID{}, 9)))
	fetched := w.Request(s, apitest.FetchRequest(12, apitest.FetchTopic("t", segment.TopicID{}, 0))).(*kmsg.FetchResponse)
	unanswered := apitest.ProduceRequest("t", 1, apitest.Batch(0))
	unanswered.Acks = 0
	w.Send(s, unanswered)
	was = s.rose(was, series{
		`topic_records_produced_total{topic="t"}`:                                1,
		`topic_fetched_bytes_total{topic="t"}`:                                   float64(len(fetched.Topics[0].Partitions[0].RecordBatches)),
		`kafka_requests_total{api="Produce",error="NONE"}`:                       2,
		`kafka_requests_total{api="Produce",error="UNKNOWN_TOPIC_OR_PARTITION"}`: 1,
		`kafka_requests_total{api="Fetch",error="UNKNOWN_TOPIC_OR_PARTITION"}`:   1,
		`kafka_requests_total{api="CreateTopics",error="TOPIC_ALREADY_EXISTS"}`:  1,
	}, b)
	s.lacks(was, `topic_records_produced_total{topic="absent"}`)
	b.meters.FellBack() // an overload depends on timing; package produce tests that it is counted
	was = s.rose(was, series{"compression_fallback_batches_total": 1}, b)

	_, err := s.admin(b).DeleteTopic(s.Context(), "t")
	s.ok(err)
	s.lacks(s.rose(was, series{"cluster_topics": -1}, b), `topic_size_bytes{topic="t"}`)
}

// levels upgrades a broker of the previous release, and then finalizes the upgrade.
func (s scraper) levels() {
	config, floor, newest := s.config(), float64(metadata.MinLevel), float64(metadata.NewestLevel)
	config.Version = metadata.JoinVersion("old", metadata.MinLevel)
	b := openBroker(s, config)
	awaitReady(s, b)
	s.ok(b.Close())

	config.Version = "new"
	b = openBroker(s, config)
	awaitReady(s, b)
	was := s.rose(nil, series{"cluster_level": floor, "cluster_level_supported": newest}, b)
	_, _, err := b.host.Meta().Change(s.Context(), &metadata.SetLevel{Level: metadata.NewestLevel})
	s.ok(err)
	s.rose(was, series{"cluster_level": newest - floor}, b)
	apitest.Dial(s, b.KafkaAddr()).MustEdit(s, "", "millrace.max.groups=1000007")
	s.rose(was, series{`limit_max{setting="millrace.max.groups"}`: 7}, b)

	s.create(b, "t", []int32{1})
	apitest.Dial(s, b.KafkaAddr()).MustEdit(s, "", "millrace.max.topics=1")
	s.rose(was, series{`health_warnings{name="limit_reached"}`: 1}, b)
}

// limits has one client in the middle of a request, and no room for another.
func (s scraper) limits() {
	config := s.config()
	config.Settings["max.connections.per.ip"] = "1"
	b := openBroker(s, config)
	w, request := apitest.Dial(s, b.KafkaAddr()), apitest.Frame(1, apitest.ProduceRequest("t", 0, make([]byte, 100_000)))
	defer w.Close()
	w.MustWrite(s, request[:50_000])
	s.rose(nil, series{"kafka_request_memory_bytes": float64(len(request) - 4 + admission.Allowance)}, b)
	defer apitest.Dial(s, b.KafkaAddr()).Close()
	s.rose(nil, series{`kafka_connections_refused_total{listener="plaintext"}`: 1}, b)
}

func (s scraper) groups() {
	b, begin := openBroker(s, s.config()), time.Now().Add(-100*time.Hour)
	s.create(b, "t", []int32{1}, []int32{1})
	s.write(b, "t", 0, hourly(begin, 10))
	s.write(b, "t", 1, hourly(begin, 10))
	s.commit(b, "g", 6, 3)
	s.rose(nil, series{lagRecords: 4 + 7}, b)
	s.aged(lagSeconds, begin.Add(3*time.Hour), b)
	s.aged(`consumer_group_certain_lag_seconds{group="g",topic="t"}`, begin.Add(3*time.Hour), b)

	_, err := s.admin(b).DeleteRecords(s.Context(), kadm.OffsetsList{{Topic: "t", Partition: 1, At: 5}}.Offsets())
	s.ok(err)
	s.reach(series{lagRecords: 4 + 5}, b) // what is trimmed cannot be read any more
	s.rose(nil, series{`consumer_group_missed_records{group="g",topic="t"}`: 2}, b)
	s.aged(lagSeconds, begin.Add(5*time.Hour), b)
	s.commit(b, "g", 10, 99)
	was := s.reach(series{lagRecords: 0, lagSeconds: 0}, b)

	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.SessionTimeoutMillis, join.ProtocolType = "g", 120_000, "any"
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "any"}}
	s.ask(b, join)
	s.rose(was, series{`consumer_group_members{group="g"}`: 1, `consumer_group_rebalances_total{group="g"}`: 1}, b)
}

// cluster has a topic on one broker, its group on another, and then loses the first.
func (s scraper) cluster() {
	_, all, _ := openThree(s.T)
	found := s.admin(all[0]).FindGroupCoordinators(s.Context(), "g")["g"]
	s.ok(found.Err)
	ids := []int32{found.NodeID, found.NodeID%3 + 1, (found.NodeID+1)%3 + 1}
	coordinator, holder, third := all[ids[0]-1], all[ids[1]-1], all[ids[2]-1]
	begin := time.Now().Add(-100 * time.Hour)
	const survivesBroker = `cluster_survives{failure="broker"}`
	whole := s.reach(series{survivesBroker: 3, `cluster_survives{failure="rack"}`: 0}, all...)
	s.create(coordinator, "t", ids[1:2])
	s.rose(whole, series{survivesBroker: -3}, all...)
	s.write(holder, "t", 0, hourly(begin, 10))
	s.create(coordinator, "wide", ids)
	s.create(coordinator, "strict", ids)
	s.commit(coordinator, "g", 4)
	s.reach(series{lagRecords: 6, "cluster_controller": 1, "partition_leaders": 19, "under_replicated_partitions": 0}, all...)
	s.aged(lagSeconds, begin.Add(4*time.Hour), coordinator)
	s.grew(nil, `rpc_connections{protocol="plaintext"}`, func() {}, coordinator)

	s.reach(series{"cluster_reduced_margin_partitions": 0}, coordinator, third)
	was := s.reach(series{"replication_max_lag_records": 0, "cluster_offline_partitions": 0, "under_min_isr_partitions": 0}, coordinator, third)
	s.ok(holder.Kill())
	s.rose(was, series{`cluster_brokers{state="up"}`: -2, `cluster_brokers{state="down"}`: 2, "cluster_offline_partitions": 2,
		"under_replicated_partitions": 18, "under_min_isr_partitions": 1}, coordinator, third)

	// The metadata counts too. The strict topic does not, since it could never spare a replica.
	s.rose(nil, series{"cluster_reduced_margin_partitions": 18 + 1 - 1}, coordinator)
	s.rose(was, series{fmt.Sprintf(`cluster_broker_state{broker="%d",state="down"}`, holder.host.Node()): 2}, coordinator, third)
	s.lacks(s.reach(series{"metrics_dropped_series": 2}, coordinator, third), lagRecords, lagSeconds)
	wide, _ := coordinator.host.Meta().View().TopicNamed("wide")
	leader, _ := coordinator.host.Leader(wide.ID, 0)
	s.write(all[leader.Node-1], "wide", 0, hourly(begin, 42))
	s.rose(was, series{"replication_max_lag_records": 42}, all[leader.Node-1])
}

// names has more topics and groups than may have series.
func (s scraper) names() {
	config := s.config()
	config.Settings[monitoring.MaxNamesKey] = "2"
	b := openBroker(s, config)
	s.create(b, "t", []int32{1})
	s.commit(b, "a\xff\"\n", 0)
	s.commit(b, "b", 0)
	was := s.reach(series{"metrics_dropped_series": 0, `consumer_group_members{group="a?\"\n…350104c75f40d7d337cbc80d93e22e32"}`: 0}, b)
	s.commit(b, "g", 0)
	s.create(b, "u", []int32{1})
	s.lacks(s.rose(was, series{"metrics_dropped_series": 2 + 4}, b), lagRecords, `consumer_group_members{group="g"}`, `topic_size_bytes{topic="u"}`)
}

// volume grows, and then hangs.
func (s scraper) volume() {
	config, disk := testConfig(s), &stickyFS{FS: unsynced.OS()}
	hook.Of(&config).FS = disk
	disk.total.Store(1e9)
	b := openBroker(s, config)
	was := s.reach(series{"storage_disk_total_bytes": 1e9}, b)
	disk.total.Add(2e9)
	was = s.rose(was, series{"storage_disk_total_bytes": 2e9, "storage_disk_free_bytes": 1e9, "storage_disk_reserve_bytes": 1e8}, b)
	disk.stuck.Lock()
	release := sync.OnceFunc(disk.stuck.Unlock)
	defer release()
	s.lacks(s.rose(was, series{`metrics_source_late{source="disk"}`: 1, "cluster_topics": 0}, b), "storage_disk_free_bytes")
	release()
	s.reach(series{`metrics_source_late{source="disk"}`: 0, "storage_disk_total_bytes": 3e9}, b)
}

// hungReads shows that only a new position makes a scrape read, and that the rest is told if that hangs.
func (s scraper) hungReads() {
	config, disk, begin := s.config(), crashfs.New(1), time.Now().Add(-100*time.Hour)
	hook.Of(&config).FS, config.DataDir = disk, "/data"
	hook.Of(&config).MetaStores = func(f vfs.FS, dir string) (replication.MetaStores, error) { return metamodel.Open(f, dir) }
	b := openBroker(s, config)
	s.create(b, "t", []int32{1}, []int32{1})
	s.write(b, "t", 0, hourly(begin, 10))
	s.write(b, "t", 1, hourly(begin, 10))
	s.ok(b.Close())
	b = openBroker(s, config) // with nothing in memory
	s.commit(b, "g", 2, 2)
	s.aged(lagSeconds, begin.Add(2*time.Hour), b)
	back := make(chan struct{})
	defer close(back)
	for _, op := range []crashfs.Op{crashfs.OpRead, crashfs.OpOpen} {
		disk.Inject(crashfs.Fault{Op: op, PathContains: "/topics/t/", Repeat: true, Stall: back})
	}
	s.commit(b, "g", 2, 10)
	s.aged(lagSeconds, begin.Add(2*time.Hour), b)
	s.commit(b, "g", 3, 10)
	s.lacks(s.reach(series{`metrics_source_late{source="lag_seconds"}`: 1, lagRecords: 7, `topic_fetched_bytes_total{topic="t"}`: 0}, b), lagSeconds)
}

// damage checks the metrics of a single broker after a torn write and a flipped bit.
func (s scraper) damage() {
	config, batch := s.config(), hourly(time.Now().Add(-100*time.Hour), 10)
	b := openBroker(s, config)
	s.create(b, "t", []int32{1})
	s.write(b, "t", 0, batch)
	end := int(s.scrape(b)[`topic_size_bytes{topic="t"}`])
	s.ok(b.Kill())
	s.alter(config, "*.log", func(data []byte) []byte { return append(data[:end], batch[:30]...) })
	config.Settings["millrace.scrub.interval.ms"] = "100"
	config.Settings["millrace.scrub.rate"] = "1024"
	b = openBroker(s, config)
	s.rose(nil, series{"storage_torn_tails_total": 1}, b)
	s.until(func(got series) string { // it begins with three small files, and takes four seconds for each
		if read := got["storage_scrubbed_bytes_total"]; !slices.Contains([]float64{4096, 8192, 12288}, read) {
			return fmt.Sprint(read, " bytes were scrubbed")
		}
		s.moved.Store("storage_scrubbed_bytes_total", true)
		return ""
	}, b)
	s.alter(config, "*.log", flipIn(batch))
	s.ask(b, apitest.FetchRequest(12, apitest.FetchTopic("t", segment.TopicID{}, 0)))
	s.rose(nil, series{"storage_corruptions_total": 1, "storage_unhealed_ranges": 1, "storage_damaged_bytes_total": float64(len(batch))}, b)
}

// healing is what a broker gets from others: a batch, and a whole replica.
func (s scraper) healing() {
	configs, all, _ := openThree(s.T)
	batch := hourly(time.Now().Add(-100*time.Hour), 10)
	s.create(all[0], "t", []int32{1, 2, 3})
	topic, _ := all[0].host.Meta().View().TopicNamed("t")
	leader, _ := all[0].host.Leader(topic.ID, 0)
	s.write(all[leader.Node-1], "t", 0, batch)
	b, config := all[leader.Node%3], configs[leader.Node%3]
	var p *replication.Partition
	apitest.Eventually(s, "a follower has the batch", func() bool {
		p, _ = b.host.Partition(topic.ID, 0)
		return p != nil && p.Log().HighWatermark() == 10
	})
	s.alter(config, "*.log", flipIn(batch))
	s.ok(p.Log().Scrub(0, func(segment.Offset, int64) error { return nil }))
	s.rose(nil, series{"storage_heal_fetched_bytes_total": float64(len(batch)), "storage_unhealed_ranges": 0}, b)
	s.ok(b.Close())
	s.alter(config, "manifest", func(data []byte) []byte { data[len(data)/2] ^= 1; return data })
	s.rose(nil, series{"storage_replaced_replicas_total": 1}, openBroker(s, config))
}

func (s scraper) ok(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s scraper) config() Config {
	config := testConfig(s)
	config.Settings = map[string]string{"group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": "1"}
	return config
}

func (s scraper) admin(b *Broker) *kadm.Client {
	return kadm.NewClient(apitest.NewClient(s, []string{b.KafkaAddr()}))
}

// ask returns the first error code of the response.
func (s scraper) ask(b *Broker, request kmsg.Request) int16 {
	w := apitest.Dial(s, b.KafkaAddr())
	defer w.Close()
	return apierror.FirstCode(w.Request(s, request))
}

// create makes a topic with these replicas for each partition, and waits for its leaders. One
// that is called strict wants three in sync.
func (s scraper) create(b *Broker, name string, replicas ...[]int32) {
	s.Helper()
	request := apitest.CreateRequest(name, -1, -1)
	if name == "strict" {
		request = apitest.CreateRequest(name, -1, -1, "min.insync.replicas", "3")
	}
	for i, nodes := range replicas {
		t := &request.Topics[0]
		t.ReplicaAssignment = append(t.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: nodes})
	}
	if code := s.ask(b, request); code != 0 {
		s.Fatalf("create %s: code %d", name, code)
	}
	s.reach(series{"cluster_offline_partitions": 0}, b)
}

func (s scraper) write(b *Broker, topic string, partition int32, batch []byte) {
	s.Helper()
	request := apitest.ProduceRequest(topic, partition, batch)
	if code := s.ask(b, request); code != 0 {
		s.Fatalf("produce to %s: code %d", topic, code)
	}
}

// commit sets a group's positions in the partitions of t.
func (s scraper) commit(b *Broker, group string, positions ...int64) {
	s.Helper()
	var offsets kadm.Offsets
	for i, at := range positions {
		offsets.AddOffset("t", int32(i), at, -1)
	}
	s.ok(s.admin(b).CommitAllOffsets(s.Context(), group, offsets))
}

// alter overwrites a file of the replica of t, in place.
func (s scraper) alter(config Config, pattern string, change func([]byte) []byte) {
	s.Helper()
	names, _ := filepath.Glob(filepath.Join(config.DataDir, "topics", "t", "*", pattern))
	data, err := os.ReadFile(names[0])
	s.ok(err)
	file, err := os.OpenFile(names[0], os.O_WRONLY, 0)
	s.ok(err)
	_, err = file.Write(change(data))
	s.ok(errors.Join(err, file.Close()))
}

func flipIn(batch []byte) func([]byte) []byte {
	return func(data []byte) []byte {
		at := bytes.Index(data, batch[segment.HeaderSize:]) + 20
		data[at] ^= 1
		return data[:at+1]
	}
}

// hourly is a batch, stored as it is, of records that are an hour apart.
func hourly(begin time.Time, count int) []byte {
	records := make([]segment.Record, count)
	for i := range records {
		records[i] = segment.Record{Timestamp: begin.Add(time.Duration(i) * time.Hour).UnixMilli(), Value: []byte("event")}
	}
	return segment.Build(records, segment.BuildOptions{Codec: segment.CodecSnappy})
}
