package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/benchdata"
	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/testing/testbinary"
	"github.com/millrace/millrace/internal/timeutil"
)

const (
	brokers, partitions = 3, 6
	recordBytes         = 1 << 10
)

// cluster is three broker processes.
type cluster struct {
	*localcluster.Cluster
	admin *kadm.Client
}

func startCluster(b *testing.B, binary string, secure bool) *cluster {
	ports, err := localcluster.FreePorts(brokers)
	must(b, err)
	c, err := localcluster.New(localcluster.Config{Binary: binary, Dir: b.TempDir(), Ports: ports, Secure: secure})
	must(b, err)
	b.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		must(b, c.Close(ctx))
	})
	must(b, c.Start(b.Context()))
	admin, err := kadm.NewOptClient(c.Admin().Options(kgo.SeedBrokers(c.Addrs()...))...)
	must(b, err)
	b.Cleanup(admin.Close)
	return &cluster{c, admin}
}

func must(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// user returns the Config of a new user who is no superuser, and does not compress.
func (c *cluster) user(b *testing.B, name string, corpus benchdata.Corpus, own ...kgo.Opt) Config {
	login, err := c.AddUser(b.Context(), name)
	must(b, err)
	own = login.Options(append(own, kgo.SeedBrokers(c.Addrs()...), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	return Config{Clients: 1, Corpus: corpus, Patience: time.Minute, Connect: func(_ context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
		return kgo.NewClient(slices.Concat(own, opts)...)
	}}
}

func (c *cluster) createTopic(b *testing.B, name string) string {
	_, err := c.admin.CreateTopic(b.Context(), partitions, brokers, nil, name)
	must(b, err)
	return name
}

// addACLs creates 10,000 ACLs: of 100 users, app among them, on 50 topics and 50 prefixes.
func (c *cluster) addACLs(b *testing.B) {
	users := []string{"User:app"}
	for len(users) < 100 {
		users = append(users, fmt.Sprintf("User:other-%d", len(users)))
	}
	for i := range 100 {
		pattern := []kadm.ACLPattern{kadm.ACLPatternLiteral, kadm.ACLPatternPrefixed}[i%2]
		acls, err := c.admin.CreateACLs(b.Context(), kadm.NewACLs().Allow(users...).Topics(fmt.Sprintf("bench-%d", i)).ResourcePatternType(pattern).Operations(kadm.OpRead))
		for _, acl := range acls {
			err = errors.Join(err, acl.Err)
		}
		must(b, err)
	}
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// BenchmarkSecure compares a cluster with TLS on all ports, SCRAM and 10,000 ACLs with a plaintext
// one. They take turns of 200,000 records of 1 KiB with three replicas, and the medians count. The
// brokers compress the events; the random records are the worst case for TLS.
//
//	go test -run '^$' -bench Secure -benchtime 3x ./cmd/internal/bench
func BenchmarkSecure(b *testing.B) {
	const records, reads, corpusBytes = 200_000, 3, 32 << 20
	binary := testbinary.Build(b)
	clusters := []*cluster{startCluster(b, binary, false), startCluster(b, binary, true)}
	users := []Config{clusters[0].user(b, "app", nil), clusters[1].user(b, "app", nil)}
	clusters[1].addACLs(b)
	events, err := benchdata.Events(recordBytes, corpusBytes)
	must(b, err)
	topics := 0
	compare := func(name string, corpus benchdata.Corpus) {
		b.Run(name, func(b *testing.B) {
			var produced, consumed [2][]float64
			for b.Loop() {
				topics++
				for i, c := range clusters {
					config := users[i]
					config.Topic, config.Corpus, config.Records = c.createTopic(b, fmt.Sprintf("bench-%d", topics)), corpus, records
					result, err := Produce(b.Context(), config)
					must(b, err)
					produced[i] = append(produced[i], result.BytesPerSecond/1e6)
					for range reads {
						result, err = Consume(b.Context(), config)
						must(b, err)
						consumed[i] = append(consumed[i], result.BytesPerSecond/1e6)
					}
					_, err = c.admin.DeleteTopic(b.Context(), config.Topic)
					must(b, err)
				}
			}
			for what, rates := range map[string][2][]float64{"produce": produced, "consume": consumed} {
				b.ReportMetric(median(rates[0]), what+"-plaintext-MB/s")
				b.ReportMetric(median(rates[1]), what+"-secure-MB/s")
				b.ReportMetric(median(rates[1])/median(rates[0]), what+"-secure:plaintext")
			}
			b.ReportMetric(0, "ns/op")
		})
	}
	compare("events", events)
	compare("random", benchdata.Random(recordBytes, corpusBytes))
}

// BenchmarkQuota compares the time from writing a record to reading it, at 500 records a second,
// alone and beside a user who writes as fast as a quota of 2 MiB/s on each broker allows. They take
// turns of 4 s on a secure cluster, and the medians count. The flood starts earlier, so that it has
// used up its burst.
//
//	go test -run '^$' -bench Quota -benchtime 3x ./cmd/internal/bench
func BenchmarkQuota(b *testing.B) {
	const quota, lead, turn = 2 << 20, 4 * time.Second, 4 * time.Second
	c := startCluster(b, testbinary.Build(b), true)
	corpus, err := benchdata.Events(recordBytes, 8<<20)
	must(b, err)
	modest, flood := c.user(b, "modest", corpus, kgo.ProducerLinger(0)), c.user(b, "flood", corpus)
	modest.Topic, modest.Rate, modest.Duration, modest.Warmup = c.createTopic(b, "modest"), 500, turn, turn/8
	flood.Topic = c.createTopic(b, "flood")
	altered, err := c.admin.AlterClientQuotas(b.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("flood")}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: quota}},
	}})
	must(b, err)
	must(b, altered[0].Err)
	p99 := func() float64 {
		result, err := EndToEnd(b.Context(), modest)
		must(b, err)
		return result.Latencies["end_to_end"].P99
	}
	var alone, beside, flooded []float64
	for b.Loop() {
		alone = append(alone, p99())
		ctx, stop := context.WithCancel(b.Context())
		var first, last Result // of the flood: before the turn, and at its end
		flood.Progress = func(r Result) {
			if last = r; r.Seconds < lead.Seconds() {
				first = r
			}
		}
		ended := make(chan error, 1)
		go func() {
			_, err := Produce(ctx, flood)
			ended <- err
		}()
		timeutil.Sleep(ctx, lead)
		beside = append(beside, p99())
		if stop(); !errors.Is(<-ended, context.Canceled) {
			b.Fatal("the flood has ended early")
		}
		flooded = append(flooded, float64(last.Bytes-first.Bytes)/(last.Seconds-first.Seconds))
	}
	b.ReportMetric(median(alone), "alone-p99-ms")
	b.ReportMetric(median(beside), "beside-p99-ms")
	b.ReportMetric(median(beside)/median(alone), "beside:alone")
	b.ReportMetric(median(flooded)/(brokers*quota), "flood:quota")
	b.ReportMetric(0, "ns/op")
}
