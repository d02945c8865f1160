package server_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/inprocess/hook"
	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/server"
)

// countingFS is the real file system, and how often it was asked to sync.
type countingFS struct {
	vfs.FS
	syncs *atomic.Int64
}

type countingFile struct {
	vfs.File
	syncs *atomic.Int64
}

// Sync implements vfs.File.
func (f countingFile) Sync() error {
	f.syncs.Add(1)
	return f.File.Sync()
}

// Create implements vfs.FS.
func (c countingFS) Create(name string) (vfs.File, error) { return c.count(c.FS.Create(name)) }

// Open implements vfs.FS.
func (c countingFS) Open(name string) (vfs.File, error) { return c.count(c.FS.Open(name)) }

func (c countingFS) count(file vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return countingFile{file, c.syncs}, nil
}

// threeBrokers starts a cluster on the disk of this machine, with a network in memory.
func threeBrokers(b *testing.B, syncs *atomic.Int64) *kgo.Client {
	b.Helper()
	network, dir := transporttest.New(), b.TempDir()
	var brokers []*server.Broker
	var seeds []string
	for id := 1; id <= 3; id++ {
		host := fmt.Sprintf("n%d", id)
		seeds = append(seeds, host+":9092")
		broker, err := server.Open(context.Background(), hook.With(server.Config{
			DataDir: filepath.Join(dir, host), NodeID: int32(id), KafkaAddr: host + ":9092", RPCAddr: host + ":33145", HTTPAddr: "none",
			Join:   []string{"n1:33145", "n2:33145", "n3:33145"},
			Listen: func(_, address string) (net.Listener, error) { return network.Listen(address) }, Dial: network.Dialer(host),
		}, hook.Blocks{FS: countingFS{vfs.OS(), syncs}}))
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { _ = broker.Close() })
		brokers = append(brokers, broker)
	}
	for _, broker := range brokers {
		<-broker.Ready()
	}
	dial := network.Dialer("client")
	client, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerLinger(0), kgo.Dialer(func(ctx context.Context, _, address string) (net.Conn, error) { return dial(ctx, address) }))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(client.Close)
	return client
}

// BenchmarkDurability compares millrace.durability=replicated with fsync: three brokers on
// one disk, a partition each, in turns of a second; medians. One record at a time, and
// then with 256 KiB in flight.
//
//	go test -run '^$' -bench Durability -benchtime 7x ./server
func BenchmarkDurability(b *testing.B) {
	var syncs atomic.Int64
	client := threeBrokers(b, &syncs)
	modes := []string{"fsync", "replicated"}
	for _, mode := range modes {
		resp, err := kadm.NewClient(client).CreateTopic(b.Context(), 1, 3, map[string]*string{"millrace.durability": &mode}, mode)
		if err = errors.Join(err, resp.Err); err != nil {
			b.Fatal(err)
		}
	}
	value := make([]byte, 1024)
	for i := range value {
		value[i] = byte(rand.Uint32())
	}
	for _, inFlight := range []int{1, 256} {
		b.Run(fmt.Sprintf("%d under way", inFlight), func(b *testing.B) {
			rates, synced := map[string][]float64{}, map[string][]float64{}
			for range b.N {
				for _, mode := range modes {
					before, begun := syncs.Load(), time.Now()
					records := produceFor(b, client, mode, value, inFlight, time.Second)
					took := time.Since(begun).Seconds()
					rates[mode] = append(rates[mode], float64(records)/took)
					synced[mode] = append(synced[mode], float64(syncs.Load()-before)/took)
				}
			}
			for _, mode := range modes {
				b.ReportMetric(median(rates[mode]), mode+"-records/s")
				b.ReportMetric(median(synced[mode]), mode+"-syncs/s")
			}
			b.ReportMetric(median(rates["replicated"])/median(rates["fsync"]), "replicated:fsync")
			b.ReportMetric(0, "ns/op")
		})
	}
}

// produceFor sends records for a while, so many at a time, and counts those acknowledged.
func produceFor(b *testing.B, client *kgo.Client, topic string, value []byte, inFlight int, d time.Duration) (acknowledged int64) {
	var count atomic.Int64
	slots := make(chan struct{}, inFlight)
	for end := time.Now().Add(d); time.Now().Before(end); {
		slots <- struct{}{}
		client.Produce(b.Context(), &kgo.Record{Topic: topic, Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				b.Error(err)
			}
			count.Add(1)
			<-slots
		})
	}
	for range inFlight {
		slots <- struct{}{}
	}
	return count.Load()
}

func median(values []float64) float64 {
	slices.Sort(values)
	return values[len(values)/2]
}
