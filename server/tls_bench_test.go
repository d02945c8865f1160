package server

import (
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/auth/certs/certstest"
)

// BenchmarkTLS compares an SSL listener with a plaintext one of the same broker, in turns of 128
// MiB in records of 1 KiB. The client runs in the same process, so its share of the encryption
// counts too. Nothing is compressed, which is the worst case for TLS.
//
//	go test -run '^$' -bench TLS -benchtime 7x ./server
func BenchmarkTLS(b *testing.B) {
	const records, size = 128 << 10, 1 << 10
	ca := certstest.NewCA(b, "CA")
	broker := openBroker(b, tlsConfig(b, ca.Issue(onLoopback).Write(b.TempDir()), nil))
	connect := func(b *testing.B, listener string, options ...kgo.Opt) *kgo.Client {
		if listener == "SSL" {
			options = append(options, kgo.DialTLSConfig(ca.ClientConfig(nil)))
		}
		return apitest.NewClient(b, []string{broker.ListenerAddr(listener)}, options...)
	}
	value := make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(value)
	produce := func(b *testing.B, listener, topic string) {
		c := connect(b, listener, kgo.ProducerBatchCompression(kgo.NoCompression()))
		defer c.Close()
		failure := kgo.AbortingFirstErrPromise(c)
		for range records {
			c.Produce(b.Context(), &kgo.Record{Topic: topic, Value: value}, failure.Promise())
		}
		if err := failure.Err(); err != nil {
			b.Fatal(err)
		}
	}
	consume := func(b *testing.B, listener, topic string) {
		c := connect(b, listener, kgo.ConsumeTopics(topic))
		defer c.Close()
		for got := 0; got < records; {
			fetches := c.PollFetches(b.Context())
			if got += fetches.NumRecords(); fetches.Err() != nil {
				b.Fatal(fetches.Err())
			}
		}
	}
	created, err := kadm.NewClient(connect(b, "PLAINTEXT")).CreateTopics(b.Context(), 4, 1, map[string]*string{"compression.type": new("uncompressed")}, "produce", "fetch")
	if err = errors.Join(err, created.Error()); err != nil {
		b.Fatal(err)
	}
	produce(b, "PLAINTEXT", "fetch")
	compare := func(topic string, turn func(b *testing.B, listener, topic string)) {
		b.Run(topic, func(b *testing.B) {
			seconds := map[string]float64{}
			for b.Loop() {
				for _, listener := range []string{"PLAINTEXT", "SSL"} {
					begun := time.Now()
					turn(b, listener, topic)
					seconds[listener] += time.Since(begun).Seconds()
				}
			}
			megabytes := float64(b.N) * records * size / 1e6
			b.ReportMetric(megabytes/seconds["PLAINTEXT"], "plaintext-MB/s")
			b.ReportMetric(megabytes/seconds["SSL"], "tls-MB/s")
			b.ReportMetric(seconds["PLAINTEXT"]/seconds["SSL"], "tls:plaintext")
			b.ReportMetric(0, "ns/op")
		})
	}
	compare("fetch", consume)
	compare("produce", produce)
}
