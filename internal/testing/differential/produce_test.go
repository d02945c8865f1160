//go:build differential

package differential

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

var _ = outcome("a batch is rejected", func(resp *kmsg.ProduceResponse) bool {
	return slices.ContainsFunc(resp.Topics, func(t kmsg.ProduceResponseTopic) bool {
		return slices.ContainsFunc(t.Partitions, func(p kmsg.ProduceResponseTopicPartition) bool { return p.ErrorCode != 0 })
	})
})

// oddBatches are record sets that no ordinary producer sends. A name is also the label of its case.
// Null is not among them: Kafka never responds to it.
func oddBatches() map[string][]byte {
	odd := func(change func(*batch)) []byte { return newBatch(3).with(change).encode() }
	stamped := func(millis int64) []byte {
		return newBatch(1).with(func(b *batch) { b.FirstTimestamp, b.MaxTimestamp = millis, millis }).encode()
	}
	good := newBatch(3).encode()
	return map[string][]byte{
		"empty records":                    {},
		"a few bytes":                      good[:10],
		"half a header":                    good[:40],
		"a truncated batch":                good[:len(good)-1],
		"a few bytes after the batch":      slices.Concat(good, []byte{1, 2, 3}),
		"two batches":                      slices.Concat(good, good),
		"a wrong CRC":                      slices.Concat(good[:len(good)-1], []byte{1}),
		"no records":                       newBatch(0).encode(),
		"magic 1":                          odd(func(b *batch) { b.Magic = 1 }),
		"magic 3":                          odd(func(b *batch) { b.Magic = 3 }),
		"a base offset":                    odd(func(b *batch) { b.FirstOffset = 7 }),
		"a leader epoch":                   odd(func(b *batch) { b.PartitionLeaderEpoch = 7 }),
		"an unknown codec":                 odd(func(b *batch) { b.Attributes = 5 }),
		"the append time flag":             odd(func(b *batch) { b.Attributes = appendTimeBit }),
		"the control flag":                 odd(func(b *batch) { b.Attributes = 0x20 }),
		"an unused attribute bit":          odd(func(b *batch) { b.Attributes = 0x100 }),
		"a count that is too high":         odd(func(b *batch) { b.NumRecords, b.LastOffsetDelta = 4, 3 }),
		"a count that is too low":          odd(func(b *batch) { b.NumRecords, b.LastOffsetDelta = 2, 1 }),
		"a wrong last offset delta":        odd(func(b *batch) { b.LastOffsetDelta = 5 }),
		"offset deltas out of order":       odd(func(b *batch) { b.records[1].OffsetDelta = 0 }),
		"compressed deltas out of order":   odd(func(b *batch) { b.Attributes, b.records[1].OffsetDelta = 1, 0 }),
		"records that cannot be parsed":    odd(func(b *batch) { b.Records = bytes.Repeat([]byte{0x7f}, 30) }),
		"data that cannot be decompressed": odd(func(b *batch) { b.Attributes, b.Records = 1, bytes.Repeat([]byte{0x7f}, 30) }),
		"a wrong max timestamp":            odd(func(b *batch) { b.MaxTimestamp = 5 }),
		"a record attribute":               odd(func(b *batch) { b.records[0].Attributes = 1 }),
		"null and empty fields": odd(func(b *batch) {
			b.records[0].Key, b.records[0].Value, b.records[1].Key, b.records[1].Value = nil, nil, []byte{}, []byte{}
			b.records[2].Headers = []kmsg.Header{{}, {Value: []byte{}}, {Key: "h"}, {Key: "h", Value: []byte{0}}}
		}),
		"a sequence without a producer": odd(func(b *batch) { b.from(-1, 3, 5) }),
		"a producer id below -1":        odd(func(b *batch) { b.from(-2, -1, -1) }),
		"a producer without a sequence": odd(func(b *batch) { b.from(1<<50, 0, -1) }),
		"a producer without an epoch":   odd(func(b *batch) { b.from(1<<51, -1, 0) }),
		"no timestamp":                  stamped(-1),
		"a time before 1970":            stamped(-5000),
		"a time next year":              stamped(time.Now().AddDate(1, 0, 0).UnixMilli()),
		"the last possible time":        stamped(math.MaxInt64),
		"2 MB":                          odd(func(b *batch) { b.records[0].Value = make([]byte, 2<<20) }),
		"2 MB that compress well":       odd(func(b *batch) { b.Attributes, b.records[0].Value = 4, make([]byte, 2<<20) }),
	}
}

func TestProduceOddBatches(t *testing.T) {
	s := newScene(t)
	cases := oddBatches()
	undecodable := map[string]string{"a count that is too high": "a record is malformed", "records that cannot be parsed": "a record is malformed"}
	for _, name := range []string{"an unknown codec", "compressed deltas out of order", "data that cannot be decompressed"} {
		undecodable[name] = "a compressed batch is malformed"
	}
	topic := s.createTopic("t", int32(len(cases)))
	for i, name := range sortedKeys(cases) {
		s.diverged = false
		s.do(s.produceRequest(topic, int32(i), cases[name]), "a batch with "+name, undecodable[name])
		if !s.diverged {
			s.do(s.fetchRequest(topic, 0, int32(i)), "a batch with "+name)
		}
	}
}

func TestProduceInEveryVersion(t *testing.T) {
	s := newScene(t)
	topic := s.createTopic("t", 3)
	for _, v := range versions(kmsg.Produce) {
		s.do(at(v, s.produceRequest(topic, 0, newBatch(2).encode())))
		s.do(at(v, s.produceRequest(topic, int32(1+min(v/7, 1)), newBatch(2).with(func(b *batch) { b.Attributes = 4 }).encode())), "zstd before version 7")
		s.do(at(v, s.produceRequest(topic, 3, newBatch(2).encode())))
		s.do(at(v, s.produceRequest(s.name("none"), 0, newBatch(2).encode())))
		s.do(at(v, s.produceRequest("__consumer_offsets", 0, newBatch(2).encode())))
	}
	s.do(s.fetchRequest(topic, 0, 0, 2))
}

func TestProduceWithoutAcknowledgement(t *testing.T) {
	s := newScene(t)
	topic := s.createTopic("t", 1)
	for _, partition := range []int32{0, 1} {
		req := s.produceRequest(topic, partition, newBatch(2).encode())
		req.Acks = 0
		s.do(req)
	}
	s.eventually(s.fetchRequest(topic, 0, 0), nil)
}

func TestProduceToOnePartitionTwice(t *testing.T) {
	s := newScene(t)
	req := s.produceRequest(s.createTopic("t", 1), 0, newBatch(2).encode())
	req.Topics[0].Partitions = slices.Repeat(req.Topics[0].Partitions, 2)
	s.do(req, "a partition is named twice")
}

func TestTopicSettingsInEffect(t *testing.T) {
	s := newScene(t)
	for i, config := range []string{"cleanup.policy=compact", "message.timestamp.type=LogAppendTime", "max.message.bytes=200",
		"compression.type=gzip", "compression.type=zstd", "compression.type=uncompressed", "message.timestamp.before.max.ms=1000",
		"min.insync.replicas=2"} {
		topic := s.createTopic(fmt.Sprint("t", i), 1, config)
		for _, b := range []*batch{newBatch(1), newBatch(5), newBatch(5).with(func(b *batch) { b.Attributes = 3 }),
			newBatch(3).with(func(b *batch) { b.records[0].Key, b.records[2].Key = nil, nil })} {
			s.do(s.produceRequest(topic, 0, b.encode()), config)
		}
		s.do(s.fetchRequest(topic, 0, 0), config)
		s.do(deleteRecordsRequest(topic, 0, 0), config)
	}
}

const afterEmptyEntry = "after a duplicate batch, a sequence error or DeleteRecords"

func TestIdempotentProducer(t *testing.T) {
	type write struct {
		epoch    int16
		sequence int32
		count    int
	}
	cases := map[string][]write{
		"a batch is sent again":                       {{0, 0, 2}, {0, 2, 2}, {0, 0, 2}, {0, 2, 2}},
		"a batch older than the last five is resent":  {{0, 0, 1}, {0, 1, 1}, {0, 2, 1}, {0, 3, 1}, {0, 4, 1}, {0, 5, 1}, {0, 1, 1}, {0, 0, 1}},
		"a batch overlaps the last":                   {{0, 0, 3}, {0, 1, 3}, {0, 0, 2}},
		"a sequence is skipped":                       {{0, 0, 2}, {0, 3, 1}, {0, 2, 1}},
		"a new producer does not begin at sequence 0": {{0, 5, 1}},
		"a known producer id comes with a new epoch":  {{0, 0, 2}, {1, 2, 1}, {1, 0, 1}, {0, 2, 1}, {0, 0, 2}, {math.MaxInt16, 0, 1}},
	}
	s := newScene(t)
	topic := s.createTopic("t", int32(len(cases))+1)
	for i, name := range sortedKeys(cases) {
		producer := s.newProducer()
		s.diverged = false
		for _, w := range cases[name] {
			s.do(s.produceRequest(topic, int32(i), newBatch(w.count).from(producer, w.epoch, w.sequence).encode()), name, "a batch is sent again")
		}
		if !s.diverged {
			s.do(s.fetchRequest(topic, 0, int32(i)), afterEmptyEntry)
		}
	}
	last, producer := int32(len(cases)), s.newProducer()
	s.do(s.produceRequest(topic, last, newBatch(1).encode()))
	s.do(s.produceRequest(topic, last, newBatch(3).from(producer, 0, math.MaxInt32-1).encode()))
	s.do(s.produceRequest(topic, last, newBatch(1).from(producer, 0, 1).encode())) // the sequence has wrapped
}

func TestSequenceGapAfterRejection(t *testing.T) {
	s := newScene(t)
	topic, producer := s.createTopic("t", 1, "max.message.bytes=500"), s.newProducer()
	s.do(s.produceRequest(topic, 0, newBatch(1).from(producer, 0, 0).encode()))
	s.do(at(9, s.produceRequest(topic, 0, newBatch(20).from(producer, 0, 1).encode())))
	s.do(at(9, s.produceRequest(topic, 0, newBatch(1).from(producer, 0, 21).encode())), "a sequence gap follows a rejected batch")
}

func TestInitProducerID(t *testing.T) {
	s := newScene(t)
	for _, v := range versions(kmsg.InitProducerID) {
		known := s.newProducer()
		for _, req := range []*kmsg.InitProducerIDRequest{
			{ProducerID: -1, ProducerEpoch: -1, TransactionTimeoutMillis: -1},
			{ProducerID: known, TransactionTimeoutMillis: math.MaxInt32},
			{ProducerID: known, ProducerEpoch: -1},
			{ProducerID: -1, ProducerEpoch: 4},
			{ProducerID: -7, ProducerEpoch: -7},
			{ProducerID: -1, ProducerEpoch: -1, TransactionalID: new("")},
		} {
			s.do(at(v, req))
		}
	}
}
