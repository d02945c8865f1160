package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
)

func franzProduce(ctx context.Context, j job) {
	codec := map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}[j.argument]
	client := must(kgo.NewClient(kgo.SeedBrokers(j.brokers...), kgo.ProducerBatchCompression(codec), kgo.MetadataMinAge(pace)))
	defer client.Close()
	for chunk := range chunks {
		var messages []*kgo.Record
		for _, r := range chunk {
			m := &kgo.Record{Topic: j.topic, Timestamp: r.time, Key: r.key, Value: r.value}
			for _, h := range r.headers {
				m.Headers = append(m.Headers, kgo.RecordHeader{Key: string(h[0]), Value: h[1]})
			}
			messages = append(messages, m)
		}
		check(client.ProduceSync(ctx, messages...).FirstErr())
	}
}

func franzConsume(ctx context.Context, j job) {
	options := []kgo.Opt{kgo.SeedBrokers(j.brokers...), kgo.ConsumeTopics(j.topic), kgo.FetchMaxWait(pace), kgo.MetadataMinAge(pace)}
	switch j.verb {
	case "group":
		options = append(options, kgo.ConsumerGroup(j.argument), kgo.HeartbeatInterval(pace), kgo.AutoCommitInterval(pace))
	case "offset":
		options = append(options, kgo.ConsumeStartOffset(kgo.NewOffset().At(number(j.argument))))
	case "time":
		options = append(options, kgo.ConsumeStartOffset(kgo.NewOffset().AfterMilli(number(j.argument))))
	}
	client := must(kgo.NewClient(options...))
	defer client.Close()
	for {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil && fetches.NumRecords() == 0 {
			return
		}
		fetches.EachError(func(_ string, _ int32, err error) {
			fmt.Fprintln(os.Stderr, err)
			if _, rejoins := errors.AsType[*kgo.ErrGroupSession](err); !rejoins { // as when its coordinator has died
				os.Exit(1)
			}
		})
		for m := range fetches.RecordsAll() {
			r := record{m.Partition, m.Offset, m.Timestamp, m.Key, m.Value, nil}
			for _, h := range m.Headers {
				r.headers = append(r.headers, [2][]byte{[]byte(h.Key), h.Value})
			}
			r.show()
		}
	}
}
