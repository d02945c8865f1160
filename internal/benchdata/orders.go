package benchdata

import (
	"math/rand/v2"
	"strconv"
	"time"
)

// smallestOrder is the size below which no JSON object with a field or two fits into a value.
const smallestOrder = 40

// Orders makes total bytes or a little more of JSON events of a made-up shop, each of exactly size
// bytes. zstd shrinks them four to five times, as it does ordinary events. Their words are few and
// their ids random, so that a large batch gains little over a small one.
func Orders(size, total int) Corpus {
	each := size
	if size < smallestOrder {
		each = 100 // the values are pieces of events
	}
	w := orderWriter{random: rand.New(rand.NewPCG(1, 2)), text: make([]byte, 0, total+size+each+512),
		now: time.Date(2026, 3, 2, 9, 0, 0, 0, time.UTC), number: 10_000_000}
	for len(w.text) < max(total, size) {
		w.event(each)
	}
	return cut(w.text, size)
}

// orderWriter appends events to text.
type orderWriter struct {
	random *rand.Rand
	text   []byte
	now    time.Time
	number int64
}

var (
	orderTypes  = []string{"order.placed", "order.confirmed", "order.shipped", "order.delivered", "order.canceled"}
	countries   = []string{"US", "DE", "BR", "IN", "JP", "FR", "GB", "NG"}
	channels    = []string{"web", "android", "ios", "store"}
	payments    = []string{"credit_card", "bank_transfer", "wallet", "invoice"}
	carriers    = []string{"standard", "express", "pickup"}
	departments = []string{"home_and_garden", "electronics", "clothing", "groceries", "sports", "books"}
	noteWords   = []string{"please ", "leave ", "at the ", "door ", "call ", "before ", "delivery ", "gift "}
)

// orderFields write the fields of an event. A small one has the first few.
var orderFields = []func(*orderWriter){
	func(w *orderWriter) { w.text = strconv.AppendInt(append(w.text, `{"order":`...), w.number, 10) },
	func(w *orderWriter) { w.add(`,"id":`).hex(16) },
	func(w *orderWriter) { w.add(`,"type":`).oneOf(orderTypes) },
	func(w *orderWriter) {
		w.text = append(w.now.AppendFormat(append(w.text, `,"time":"`...), time.RFC3339Nano), '"')
	},
	func(w *orderWriter) { w.add(`,"customer":`).between(100_000, 999_999) },
	func(w *orderWriter) { w.add(`,"country":`).oneOf(countries) },
	func(w *orderWriter) { w.add(`,"channel":`).oneOf(channels) },
	func(w *orderWriter) { w.add(`,"trace_id":`).hex(32) },
	func(w *orderWriter) {
		w.add(`,"payment":{"method":`).oneOf(payments).add(`,"currency":"USD","total_cents":`).between(500, 99_999)
		w.add(`,"reference":`).hex(16).add(`}`)
	},
	func(w *orderWriter) {
		w.add(`,"shipping":{"service":`).oneOf(carriers).add(`,"postal_code":"`).between(10_000, 99_999).add(`"}`)
	},
	func(w *orderWriter) { w.add(`,"schema_version":3,"source":"checkout-service"`) },
}

// event appends an object of size bytes: the fields and items that fit, and a note in what is left.
func (w *orderWriter) event(size int) {
	w.number++
	w.now = w.now.Add(time.Duration(w.random.IntN(20)) * time.Millisecond)
	end, whole := len(w.text)+size-len("}"), true
	for _, field := range orderFields {
		whole = w.within(end, field) && whole
	}
	if whole && w.within(end-len("]"), func(w *orderWriter) { w.add(`,"items":[`).item() }) {
		for w.within(end-len("]"), func(w *orderWriter) { w.add(",").item() }) {
		}
		w.add("]")
	}
	if w.within(end-len(`"`), func(w *orderWriter) { w.add(`,"note":"`) }) {
		for len(w.text) < end {
			w.add(noteWords[w.random.IntN(len(noteWords))])
		}
		w.text = append(w.text[:end-len(`"`)], '"')
	}
	for len(w.text) < end {
		w.add(" ")
	}
	w.add("}")
}

func (w *orderWriter) item() {
	w.add(`{"product_id":`).between(100_000, 999_999).add(`,"department":`).oneOf(departments)
	w.add(`,"quantity":`).between(1, 4).add(`,"unit_price_cents":`).between(100, 19_999)
	w.add(`,"offer":`).hex(24).add(`}`)
}

// within keeps what write appends only if the text then ends at end or before.
func (w *orderWriter) within(end int, write func(*orderWriter)) bool {
	before := len(w.text)
	if write(w); len(w.text) <= end {
		return true
	}
	w.text = w.text[:before]
	return false
}

func (w *orderWriter) add(text string) *orderWriter {
	w.text = append(w.text, text...)
	return w
}

func (w *orderWriter) oneOf(words []string) *orderWriter {
	return w.add(`"`).add(words[w.random.IntN(len(words))]).add(`"`)
}

func (w *orderWriter) between(low, high int64) *orderWriter {
	w.text = strconv.AppendInt(w.text, low+w.random.Int64N(high-low+1), 10)
	return w
}

func (w *orderWriter) hex(digits int) *orderWriter {
	w.add(`"`)
	var bits uint64
	for i := range digits {
		if bits >>= 4; i%16 == 0 {
			bits = w.random.Uint64()
		}
		w.text = append(w.text, "0123456789abcdef"[bits%16])
	}
	return w.add(`"`)
}
