package source

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/table"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
)

// storedLog has a compressed batch of one record at each offset.
type storedLog [][]byte

func newLog(values ...[]byte) (log storedLog) {
	compressor, _ := kgo.DefaultCompressor(kgo.ZstdCompression())

	for offset, value := range values {
		batch := ops.NewBatch()
		batch.FirstOffset = int64(offset)
		ops.AddRecord(&batch, kmsg.Record{Value: value})

		compressed, codec := compressor.Compress(new(bytes.Buffer), batch.Records)
		batch.Records = compressed
		batch.Attributes |= int16(codec)
		log = append(log, ops.EncodeBatch(&batch))
	}
	return log
}

func (l storedLog) fetch(p *partition) ops.Page {
	offset := p.beginFetch()
	end := int64(len(l))
	raw := &kmsg.FetchResponseTopicPartition{RecordBatches: slices.Concat(l[offset:]...), HighWatermark: end, LastStableOffset: end}
	return ops.Page{Read: ops.Read{Offset: offset}, Raw: raw}
}

func TestDamagedBatchIsAnOutageAndNotSkipped(t *testing.T) {
	const magicByte, crcByte = 16, 17

	for _, damagedByte := range []int{magicByte, crcByte} {
		log := newLog([]byte("a"), []byte("b"), []byte("c"))
		now := time.Now()
		p := newPartition(0, table.Position{}, now)

		var values []byte
		readAWhile := func() {
			for range 10 {
				now = now.Add(time.Second)
				page, err := decodePage(p, log.fetch(p), ops.NewBudget(maxDecompressedBytes), now)
				if err != nil {
					t.Fatal(err)
				}
				for _, record := range page.Records {
					values = append(values, record.Value...)
				}
			}
		}

		log[1][damagedByte] ^= 8
		readAWhile()
		if string(values) != "a" || !p.hasOutage() {
			t.Errorf("with the damage: read %q, outage %v", values, p.hasOutage())
		}

		log[1][damagedByte] ^= 8
		readAWhile()
		if string(values) != "abc" || p.hasOutage() {
			t.Errorf("after the repair: read %q, outage %v", values, p.hasOutage())
		}
	}
}

func TestResponseThatGrowsIsDecodedInParts(t *testing.T) {
	log := newLog(slices.Repeat([][]byte{make([]byte, maxDecompressedBytes/2)}, 5)...)
	partitions := []*partition{newPartition(0, table.Position{}, time.Now()), newPartition(1, table.Position{}, time.Now())}
	r := &reader{isBusy: map[int32]bool{}}

	var offsets []int64
	for range 5 {
		pages, err := r.receive(t.Context(), response{partitions: partitions, pages: []ops.Page{log.fetch(partitions[0]), log.fetch(partitions[1])}})
		if err != nil || partitions[1].failure != nil {
			t.Fatal(err, partitions[1].failure)
		}

		before := len(offsets)
		for _, page := range pages {
			for _, record := range page.Records {
				offsets = append(offsets, record.Offset)
			}
		}
		if len(offsets)-before != 2 {
			t.Errorf("a response has given %d records, want 2", len(offsets)-before)
		}
	}

	if !slices.Equal(offsets, []int64{0, 1, 2, 3, 4, 0, 1, 2, 3, 4}) {
		t.Errorf("read the offsets %v", offsets)
	}
}

func TestNewLeaderMustHaveTheLastRecord(t *testing.T) {
	p := newPartition(0, table.Position{}, time.Now())
	if _, err := decodePage(p, newLog([]byte("a")).fetch(p), ops.NewBudget(100), time.Now()); err != nil {
		t.Fatal(err)
	}

	p.leader++
	page, err := decodePage(p, newLog([]byte("x"), []byte("y")).fetch(p), ops.NewBudget(100), time.Now())
	if err == nil {
		t.Errorf("it has skipped x, and gone on with %v", page.Records)
	}
}

func TestLastRecordMayBeCompactedAway(t *testing.T) {
	const transactionalControl = 0x30

	inert := ops.NewBatch()
	inert.ProducerID = protocol.InertProducerID
	inert.Attributes = transactionalControl
	ops.AddRecord(&inert, kmsg.Record{Key: make([]byte, 4), Value: make([]byte, 6)})

	for _, inItsPlace := range [][]byte{nil, ops.EncodeBatch(&inert)} {
		log := newLog([]byte("a"), []byte("b"))
		log[0] = inItsPlace

		from := table.Position{Offsets: map[int32]int64{0: 1}, LastRecords: map[int32]table.LastRecord{0: {Offset: 0}}}
		p := newPartition(0, from, time.Now())

		page, err := decodePage(p, log.fetch(p), ops.NewBudget(100), time.Now())
		if err != nil || len(page.Records) != 1 {
			t.Errorf("got %v, %v", page.Records, err)
		}
	}
}

func TestComparisonCoversAllOffsetsAfterTheLastRecord(t *testing.T) {
	log := newLog([]byte("a"), []byte("where an aborted record was"))
	last := identify(&kgo.Record{Value: []byte("a")})
	p := newPartition(0, table.Position{Offsets: map[int32]int64{0: 2}, LastRecords: map[int32]table.LastRecord{0: last}}, time.Now())

	// The first fetch decodes nothing, and the others one batch each.
	for i, budget := range []int{0, 1, 1} {
		_, err := decodePage(p, log.fetch(p), ops.NewBudget(budget), time.Now())
		if errors.Is(err, ErrOtherHistory) != (i == 2) {
			t.Errorf("fetch %d: %v", i, err)
		}
	}
}

func TestRecordsOfAGapAreNoOtherHistory(t *testing.T) {
	position := table.Position{Offsets: map[int32]int64{0: 1}, LastRecords: map[int32]table.LastRecord{0: {Offset: 0}}}
	running := newPartition(0, position, time.Now())
	running.skipTo(5).Advance(position)

	for _, p := range []*partition{running, newPartition(0, position, time.Now())} {
		p.leader++
		if offset := p.beginFetch(); offset != 5 {
			t.Errorf("a new leader is asked for offset %d", offset)
		}
	}
}
