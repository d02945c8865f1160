//go:build tablebench

package tablebench

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"time"
)

// firstTime is the timestamp of a topic's first record.
var firstTime = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// workload is a kind of records, and how a table takes them.
type workload struct {
	// avroSchema is empty for plain JSON, which has columns instead.
	avroSchema string
	columns    []string
	value      func(random *rand.Rand, index int) []byte
	// days is the number of days among which the records alternate, if more than one.
	days int
}

var (
	avroOrders = workload{value: avroOrder, avroSchema: `{"type": "record", "name": "Order", "fields": [
		{"name": "id", "type": "long"}, {"name": "customer", "type": "string"},
		{"name": "quantity", "type": "long"}, {"name": "total", "type": "double"},
		{"name": "paid", "type": "boolean"},
		{"name": "created", "type": {"type": "long", "logicalType": "timestamp-millis"}},
		{"name": "channel", "type": "string"}, {"name": "note", "type": "string"}]}`}

	jsonOrders = workload{value: jsonOrder, columns: []string{
		"id: long", "customer: string", "quantity: long", "total: double",
		"paid: boolean", "created: timestamptz", "channel: string", "note: string",
	}}
)

type order struct {
	id, quantity            int64
	customer, channel, note string
	total                   float64
	paid                    bool
	created                 time.Time
}

func newOrder(random *rand.Rand, index int) order {
	return order{
		id:       int64(index),
		quantity: random.Int64N(10),
		customer: fmt.Sprintf("%016x%016x", random.Uint64(), random.Uint64()),
		channel:  []string{"web", "app", "store"}[random.IntN(3)],
		note:     fmt.Sprintf("deliver to %d Mill Street", random.IntN(10_000)),
		total:    float64(random.IntN(100_000)) / 100,
		paid:     random.IntN(2) == 0,
		created:  firstTime.Add(time.Duration(index) * time.Millisecond),
	}
}

func jsonOrder(random *rand.Rand, index int) []byte {
	o := newOrder(random, index)
	return fmt.Appendf(nil, `{"id":%d,"customer":"%s","quantity":%d,"total":%g,"paid":%t,"created":"%s","channel":"%s","note":"%s"}`,
		o.id, o.customer, o.quantity, o.total, o.paid, o.created.Format(time.RFC3339Nano), o.channel, o.note)
}

// avroOrder returns an order with the id of a registry's first schema.
func avroOrder(random *rand.Rand, index int) []byte {
	o := newOrder(random, index)
	var paid byte
	if o.paid {
		paid = 1
	}

	value := []byte{0, 0, 0, 0, 1}
	value = binary.AppendVarint(value, o.id)
	value = appendAvroString(value, o.customer)
	value = binary.AppendVarint(value, o.quantity)
	value = binary.LittleEndian.AppendUint64(value, math.Float64bits(o.total))
	value = append(value, paid)
	value = binary.AppendVarint(value, o.created.UnixMilli())
	value = appendAvroString(value, o.channel)
	return appendAvroString(value, o.note)
}

func appendAvroString(value []byte, text string) []byte {
	value = binary.AppendVarint(value, int64(len(text)))
	return append(value, text...)
}

// texts are records with one string of about so many random characters, and so many equal ones.
func texts(randomBytes, equalBytes int) workload {
	padding := strings.Repeat("x", equalBytes)

	value := func(random *rand.Rand, index int) []byte {
		noise := make([]byte, 0, randomBytes)
		for base64.StdEncoding.EncodedLen(len(noise)) < randomBytes {
			noise = binary.LittleEndian.AppendUint64(noise, random.Uint64())
		}
		return fmt.Appendf(nil, `{"id":%d,"text":"%s%s"}`, index, base64.StdEncoding.EncodeToString(noise), padding)
	}
	return workload{value: value, columns: []string{"id: long", "text: string"}}
}

// wide are records of many numbers.
func wide(fields int) (w workload) {
	for i := range fields {
		w.columns = append(w.columns, fmt.Sprintf("c%d: long", i))
	}

	w.value = func(random *rand.Rand, _ int) []byte {
		value := []byte("{")
		for i := range fields {
			value = fmt.Appendf(value, `"c%d":%d,`, i, random.Int64())
		}
		value[len(value)-1] = '}'
		return value
	}
	return w
}

func (w workload) overDays(days int) workload {
	w.days = days
	return w
}

func (w workload) timestamp(index int) time.Time {
	day := index % max(w.days, 1)
	return firstTime.AddDate(0, 0, day).Add(time.Duration(index) * time.Millisecond)
}
