package fetch

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/network"
	"github.com/millrace/millrace/server/internal/routing"
	"github.com/millrace/millrace/server/internal/wire"
)

// benchCluster finds a replica at about a broker's cost. The fake formats a string for each lookup.
type benchCluster struct {
	*apitest.Cluster
	mu       sync.RWMutex
	replicas map[routing.PartitionID]*benchReplica
}

func (c *benchCluster) Partition(topic segment.TopicID, number int32) (routing.Partition, bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	p, found := c.replicas[routing.PartitionID{Topic: topic, Partition: number}]
	return p, found
}

func (c *benchCluster) ReplicaFailed(topic segment.TopicID, number int32) error {
	p, _ := c.Partition(topic, number)
	return p.(*benchReplica).Failed
}

type benchReplica struct {
	*apitest.Partition
	records benchLog
}

func (p *benchReplica) Log() routing.Log { return &p.records }

// benchLog reads in constant time. The fake walks all of its batches.
type benchLog struct {
	*apitest.Log
	batch []byte
}

func (l *benchLog) Read(from, limit segment.Offset, _ int64, _ bool) (log.Slice, error) {
	return log.Slice{First: from, Next: limit, Bytes: l.batch}, nil
}

// BenchmarkSession measures a fetch that waits until some of its session's partitions get a record.
// Run it with -cpu 1, so that the records arrive only once the fetch waits.
func BenchmarkSession(b *testing.B) {
	for _, c := range []struct{ partitions, written int32 }{{4, 1}, {170, 1}, {170, 10}, {170, 170}} {
		b.Run(fmt.Sprintf("%d_of_%d", c.written, c.partitions), func(b *testing.B) {
			benchmarkSession(b, c.partitions, c.written)
		})
	}
}

func benchmarkSession(b *testing.B, partitions, written int32) {
	cluster := &benchCluster{Cluster: apitest.NewCluster(b, 1), replicas: map[routing.PartitionID]*benchReplica{}}
	n := newNode(b, apitest.Options{Cluster: cluster.Cluster, Wrapper: cluster})
	topic := n.Topic(b, "t", int(partitions), nil)

	var numbers []int32
	var logs []*apitest.Log
	for number := range partitions {
		p := n.Cluster.Replica("t", number)
		id := routing.PartitionID{Topic: topic.ID, Partition: number}
		cluster.replicas[id] = &benchReplica{p, benchLog{p.Records, apitest.Batch(1)}}
		numbers = append(numbers, number)
		logs = append(logs, p.Records)
	}

	write, wrote := make(chan struct{}, 1), make(chan struct{}, 1)
	defer close(write)
	go func() {
		batch := apitest.Batch(1)
		for range write {
			for _, l := range logs[:written] {
				l.Append(batch, 5)
			}
			wrote <- struct{}{}
		}
	}()

	body := apitest.FetchRequest(13, apitest.FetchTopic("", topic.ID, numbers...))
	body.SessionEpoch = fetchInitial
	body.MaxWaitMillis = 5000
	client := n.client(&network.Session{})
	session, _ := n.handler.sessions.open(body, client.Principal, time.Now())
	body.SessionID = session.id
	body.Topics[0].Partitions = body.Topics[0].Partitions[:written]
	in := &network.Request{Header: wire.Header{Version: body.Version}, Body: body}

	b.ReportAllocs()
	for b.Loop() {
		body.SessionEpoch++
		write <- struct{}{}
		response, err := n.handler.Handle(b.Context(), in, client)
		if err != nil || response.ErrorCode != 0 {
			b.Fatalf("response %+v, error %v", response, err)
		}
		response.Release()

		<-wrote
		for i := range body.Topics[0].Partitions {
			body.Topics[0].Partitions[i].FetchOffset++
		}
	}
}
