package main

import (
	"context"
	"fmt"
	"os"
	"sync"

	"github.com/IBM/sarama"
)

func saramaProduce(_ context.Context, j job) {
	config := sarama.NewConfig()
	config.Producer.Return.Successes = true
	config.Producer.Retry.Max = 300 // by default it gives up after 0.3 s
	check(config.Producer.Compression.UnmarshalText([]byte(j.argument)))
	producer := must(sarama.NewSyncProducer(j.brokers, config))
	for chunk := range chunks {
		var messages []*sarama.ProducerMessage
		for _, r := range chunk {
			m := &sarama.ProducerMessage{Topic: j.topic, Timestamp: r.time, Key: sarama.ByteEncoder(r.key), Value: sarama.ByteEncoder(r.value)}
			for _, h := range r.headers {
				m.Headers = append(m.Headers, sarama.RecordHeader{Key: h[0], Value: h[1]})
			}
			messages = append(messages, m)
		}
		check(producer.SendMessages(messages))
	}
	check(producer.Close())
}

func saramaConsume(ctx context.Context, j job) {
	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Interval = pace
	config.Consumer.Group.Heartbeat.Interval = pace
	client := must(sarama.NewClient(j.brokers, config))
	defer client.Close()
	if j.verb == "group" {
		group := must(sarama.NewConsumerGroupFromClient(j.argument, client))
		for ctx.Err() == nil { // sarama leaves it to its caller to join again, also after an error
			if err := group.Consume(ctx, []string{j.topic}, saramaMember{}); err != nil {
				fmt.Fprintln(os.Stderr, err)
			}
		}
		check(group.Close())
		return
	}
	consumer := must(sarama.NewConsumerFromClient(client))
	var reading sync.WaitGroup
	for p := range int32(partitions) {
		start := number(j.argument)
		if j.verb == "time" {
			start = must(client.GetOffset(j.topic, p, start))
		}
		partition := must(consumer.ConsumePartition(j.topic, p, start))
		context.AfterFunc(ctx, partition.AsyncClose)
		reading.Go(func() {
			for m := range partition.Messages() {
				saramaShow(m)
			}
		})
	}
	reading.Wait()
}

type saramaMember struct{}

// Setup has nothing to prepare.
func (saramaMember) Setup(sarama.ConsumerGroupSession) error { return nil }

// Cleanup has nothing to release.
func (saramaMember) Cleanup(sarama.ConsumerGroupSession) error { return nil }

// ConsumeClaim prints a partition until it is taken away.
func (saramaMember) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		saramaShow(m)
		session.MarkMessage(m, "")
	}
	return nil
}

func saramaShow(m *sarama.ConsumerMessage) {
	r := record{m.Partition, m.Offset, m.Timestamp, m.Key, m.Value, nil}
	for _, h := range m.Headers {
		r.headers = append(r.headers, [2][]byte{h.Key, h.Value})
	}
	r.show()
}
