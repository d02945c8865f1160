package transactions

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
)

// A record has Kafka's TransactionLogKey 0 and TransactionLogValue 1, so Kafka's tools can read it.
// What that value has no field for is in headers, each of which is left out if there is none:
//
//	millrace.previous.epoch   epoch (2); the id is the value's PreviousProducerId
//	millrace.fenced.commit    id (8) and epoch (2) of the request, then those of the response
const (
	valueVersion = 1
	// raisingVersion is the ClientTransactionVersion of a state whose Prepare raised the epoch.
	raisingVersion = 2

	previousEpochHeader = "millrace.previous.epoch"
	fencedCommitHeader  = "millrace.fenced.commit"
	producerSize        = 10

	// recordOverhead bounds the bytes of a record without its id and its partitions.
	recordOverhead = 256
)

// tombstone returns the record that deletes an id.
func tombstone(id string, now int64) segment.Record {
	key := kmsg.TxnMetadataKey{TransactionalID: id}
	return segment.Record{Timestamp: now, Key: key.AppendTo(nil)}
}

// barrierRecord deletes the empty id, which no producer can have.
func barrierRecord(now time.Time) segment.Record { return tombstone("", now.UnixMilli()) }

// recordSize bounds the bytes of an id's record in a batch from above.
func recordSize(id string, s *state) int {
	size := recordOverhead + len(id) + 4*len(s.partitions)
	for i, p := range s.partitions {
		if i == 0 || p.topic != s.partitions[i-1].topic {
			size += len(p.topic) + 8
		}
	}
	return size
}

// encodeRecord returns the record of an id's state.
func encodeRecord(id string, s *state) segment.Record {
	v := kmsg.NewTxnMetadataValue()
	v.Version, v.State, v.Topics = valueVersion, s.phase, s.byTopic()
	v.ProducerID, v.ProducerEpoch = s.producer.id, s.producer.epoch
	v.PreviousProducerID, v.NextProducerID = s.previous.id, s.nextID
	v.TimeoutMillis, v.StartTimestamp, v.LastUpdateTimestamp = int32(s.timeout.Milliseconds()), s.started, s.updated
	if s.raised {
		v.ClientTransactionVersion = raisingVersion
	}
	if v.Topics == nil && s.phase != empty { // Kafka writes null for Empty only
		v.Topics = []kmsg.TxnMetadataValueTopic{}
	}
	r := tombstone(id, s.updated)
	r.Value = v.AppendTo(nil)
	if s.previous != noProducer {
		epoch := binary.BigEndian.AppendUint16(nil, uint16(s.previous.epoch))
		r.Headers = append(r.Headers, segment.RecordHeader{Key: previousEpochHeader, Value: epoch})
	}
	if s.fenced != noFencedCommit {
		both := appendProducer(appendProducer(nil, s.fenced.request), s.fenced.response)
		r.Headers = append(r.Headers, segment.RecordHeader{Key: fencedCommitHeader, Value: both})
	}
	return r
}

func appendProducer(b []byte, p producer) []byte {
	return binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint64(b, uint64(p.id)), uint16(p.epoch))
}

func readProducer(b []byte) producer {
	return producer{int64(binary.BigEndian.Uint64(b)), int16(binary.BigEndian.Uint16(b[8:]))}
}

// decodeKey returns the id of a record.
func decodeKey(key []byte) (string, error) {
	var k kmsg.TxnMetadataKey
	if err := k.ReadFrom(key); err != nil {
		return "", fmt.Errorf("read the key: %w", err)
	}
	if k.Version != 0 {
		return "", fmt.Errorf("the key has the unknown version %d", k.Version)
	}
	return k.TransactionalID, nil
}

// topicsFit reports whether a value has the bytes that its topics claim. Package kmsg goes through
// a topic's count of tags even after the bytes have run out, which may be billions of steps.
func topicsFit(value []byte) bool {
	b := kbin.Reader{Src: value}
	if b.Int16() < valueVersion { // it has no tags
		return true
	}
	b.Span(producerSize + 4 + 1) // with the timeout and the state
	for topics := b.CompactArrayLen(); topics > 0 && b.Ok(); topics-- {
		b.CompactString()
		b.Span(4 * int(max(b.CompactArrayLen(), 0)))
		for tags := b.Uvarint(); tags > 0 && b.Ok(); tags-- {
			b.Uvarint()
			b.Span(int(b.Uvarint()))
		}
	}
	return b.Ok()
}

// decodeState returns the state in a record that is no tombstone. It keeps none of the record's
// bytes.
func decodeState(r segment.Record) (state, error) {
	if !topicsFit(r.Value) {
		return noState, errors.New("read the value: it ends before its topics do")
	}
	var v kmsg.TxnMetadataValue
	switch err := v.ReadFrom(r.Value); {
	case err != nil:
		return noState, fmt.Errorf("read the value: %w", err)
	case v.Version < 0 || v.Version > valueVersion:
		return noState, fmt.Errorf("the value has the unknown version %d", v.Version)
	case v.State < empty || v.State > completeAbort || v.ProducerID < 0 || v.ProducerEpoch < 0:
		return noState, fmt.Errorf("the value has state %d, producer id %d and epoch %d", v.State, v.ProducerID, v.ProducerEpoch)
	}
	s := noState
	s.phase, s.producer, s.nextID = v.State, producer{v.ProducerID, v.ProducerEpoch}, v.NextProducerID
	s.raised = v.ClientTransactionVersion >= raisingVersion
	s.timeout, s.started, s.updated = time.Duration(v.TimeoutMillis)*time.Millisecond, v.StartTimestamp, v.LastUpdateTimestamp
	for _, t := range v.Topics {
		for _, number := range t.Partitions {
			s.partitions = append(s.partitions, partition{t.Topic, number})
		}
	}
	slices.SortFunc(s.partitions, comparePartitions)
	for _, h := range r.Headers {
		switch {
		case h.Key == previousEpochHeader && len(h.Value) == 2:
			s.previous = producer{v.PreviousProducerID, int16(binary.BigEndian.Uint16(h.Value))}
		case h.Key == fencedCommitHeader && len(h.Value) == 2*producerSize:
			s.fenced = fencedCommit{readProducer(h.Value), readProducer(h.Value[producerSize:])}
		}
	}
	return s, nil
}
