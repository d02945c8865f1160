package checker

import (
	"fmt"
	"sync"
)

// Violation names a broken promise of transactions or of share groups.
type Violation string

// The violations that [Transactions] reports.
const (
	// Lost is a record of a committed transaction that a reader did not get, or an input that a
	// consume-transform-produce loop has no output for.
	Lost Violation = "lost"
	// AbortedRead is a record that was read although nobody asked to commit it, or although the
	// commit got a definite error.
	AbortedRead Violation = "aborted read"
	// Torn is a transaction of unknown outcome of which readers got a part.
	Torn Violation = "torn"
	// Stuck is a transaction that outlives its timeout.
	Stuck Violation = "stuck"
	// Duplicated is a record at two places, or an input with two outputs.
	Duplicated Violation = "duplicated"
	// Backward is a last stable offset or a committed offset that has gone back.
	Backward Violation = "backward"
	// NotFenced is a commit by an instance whose successor was already initialized.
	NotFenced Violation = "not fenced"
	// Conflict is a record that nobody sent, or an offset with two records.
	Conflict Violation = "conflict"
)

// Outcome is what the producer of a transaction knows of its end.
type Outcome int

const (
	open       Outcome = iota
	committing         // EndTxn is in flight
	// Committed says that the commit succeeded.
	Committed
	// Aborted says that the producer aborted or abandoned the transaction.
	Aborted
	// Rejected says that the commit got a definite error.
	Rejected
	// Unknown says that the commit may have happened.
	Unknown
)

// String names the outcome in violations.
func (o Outcome) String() string {
	return [...]string{"open", "committing", "committed", "aborted", "rejected", "of unknown outcome"}[o]
}

// mayCommit reports whether readers may get the records.
func (o Outcome) mayCommit() bool { return o == committing || o == Committed || o == Unknown }

// Partition is a partition of a topic.
type Partition struct {
	Topic  string
	Number int32
}

// String returns topic/number.
func (p Partition) String() string { return fmt.Sprintf("%s/%d", p.Topic, p.Number) }

// Instance is one producer with a transactional id, from its first InitProducerId on.
type Instance struct {
	id         string
	generation int
}

// TransactionID numbers the transactions of a history from 0.
type TransactionID int

// RecordID numbers the records of a history from 1. It travels in the record's value.
type RecordID int

// Write describes a record of a transaction.
type Write struct {
	Partition Partition
	// Key is set in a compacted topic, where a later record with the key may replace this one.
	Key string
	// Input is set if the record is the output of a consume-transform-produce loop for that one.
	Input RecordID
	// Transformed says that such a loop reads the record, and owes it one output.
	Transformed bool
}

// Delivery is a record as a read_committed reader got it.
type Delivery struct {
	Offset int64
	Record RecordID
}

// TransactionCounts are the totals of a history.
type TransactionCounts struct {
	// Committed, Aborted, Rejected and Unknown count transactions by their outcome.
	Committed, Aborted, Rejected, Unknown int
	// Fenced counts the commits that were tried by an instance with a successor.
	Fenced int
	// Read counts the records that were read, and Outputs those of them that have an input.
	Read, Outputs int
}

type transaction struct {
	instance Instance
	outcome  Outcome
	fenced   bool     // its instance had a successor when it asked to commit
	read     RecordID // one that a reader got
	skipped  RecordID // one that a reader passed without getting it
	reported bool
}

type record struct {
	Write
	transaction TransactionID
	offset      int64 // where it was acknowledged or first read; -1 before
	read        bool
	skipped     bool
	output      RecordID
}

type compactedKey struct {
	partition Partition
	key       string
}

// Transactions checks a history of transactions and of read_committed reads. It reports each
// violation as soon as the history shows it; [Transactions.Finish] adds those that only a complete
// history can show. Its methods may be called concurrently.
//
// The order of transactions is not checked: in Kafka's model their writes interleave freely.
type Transactions struct {
	report func(Violation, string)

	mu           sync.Mutex
	generations  map[string]int // by transactional id
	transactions []transaction
	records      []record
	offsets      map[Partition]map[int64]RecordID
	keys         map[compactedKey][]RecordID
	highest      map[string]int64
	counts       TransactionCounts
	owed         int // inputs that were read, and have no output yet
}

// NewTransactions returns an empty history. It calls report with its lock held.
func NewTransactions(report func(v Violation, detail string)) *Transactions {
	return &Transactions{
		report: report, generations: map[string]int{}, records: make([]record, 1), highest: map[string]int64{},
		offsets: map[Partition]map[int64]RecordID{}, keys: map[compactedKey][]RecordID{},
	}
}

// Initialized records that a new instance has got its epoch, which fences all earlier ones.
func (c *Transactions) Initialized(transactionalID string) Instance {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.generations[transactionalID]++
	return Instance{transactionalID, c.generations[transactionalID]}
}

// Begin records the start of a transaction.
func (c *Transactions) Begin(by Instance) TransactionID {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.transactions = append(c.transactions, transaction{instance: by})
	return TransactionID(len(c.transactions) - 1)
}

// Write records that the transaction is about to send a record.
func (c *Transactions) Write(t TransactionID, w Write) RecordID {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.records = append(c.records, record{Write: w, transaction: t, offset: -1})
	return RecordID(len(c.records) - 1)
}

// Acknowledged records the offset that Produce returned for a record.
func (c *Transactions) Acknowledged(id RecordID, offset int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.place(id, offset)
}

// Committing records that the producer is about to ask for the commit. Every record of the
// transaction must have been acknowledged.
func (c *Transactions) Committing(id TransactionID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := &c.transactions[id]
	t.outcome, t.fenced = committing, t.instance.generation < c.generations[t.instance.id]
	if t.fenced {
		c.counts.Fenced++
	}
}

// Ended records the outcome of a transaction.
func (c *Transactions) Ended(id TransactionID, o Outcome) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.transactions[id].outcome = o
	switch o {
	case Committed:
		c.counts.Committed++
	case Aborted:
		c.counts.Aborted++
	case Rejected:
		c.counts.Rejected++
	default:
		c.counts.Unknown++
	}
	c.judge(id)
}

// Read records that a read_committed reader went from an offset to next, and got exactly these
// records on the way.
func (c *Transactions) Read(p Partition, from, next int64, got []Delivery) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, d := range got {
		if d.Offset < from {
			c.violated(Duplicated, "a reader of %s at offset %d got offset %d", p, from, d.Offset)
			continue
		}
		c.skip(p, from, d.Offset)
		c.deliver(p, d)
		from = d.Offset + 1
	}
	c.skip(p, from, next)
}

// deliver records that a reader got a record.
func (c *Transactions) deliver(p Partition, d Delivery) {
	if d.Record < 1 || int(d.Record) >= len(c.records) || c.records[d.Record].Partition != p {
		c.violated(Conflict, "%s has a record at offset %d that nobody sent there", p, d.Offset)
		return
	}
	c.place(d.Record, d.Offset)
	r := &c.records[d.Record]
	if r.read {
		return
	}
	r.read, c.transactions[r.transaction].read = true, d.Record
	c.counts.Read++
	c.judge(r.transaction)
	if r.Transformed && r.output == 0 {
		c.owed++
	}
	if r.Input == 0 {
		return
	}
	c.counts.Outputs++
	input := &c.records[r.Input]
	if input.output != 0 {
		c.violated(Duplicated, "%s has two outputs: %s, and %s", c.describe(r.Input), c.describe(input.output), c.describe(d.Record))
		return
	}
	if input.output = d.Record; input.read {
		c.owed--
	}
}

// place records a record's offset.
func (c *Transactions) place(id RecordID, offset int64) {
	r := &c.records[id]
	if r.offset >= 0 {
		if r.offset != offset {
			c.violated(Duplicated, "%s is at offset %d too", c.describe(id), offset)
		}
		return
	}
	r.offset = offset
	if c.offsets[r.Partition] == nil {
		c.offsets[r.Partition] = map[int64]RecordID{}
	}
	if other := c.offsets[r.Partition][offset]; other != 0 {
		c.violated(Conflict, "one offset has %s, and %s", c.describe(other), c.describe(id))
		return
	}
	c.offsets[r.Partition][offset] = id
	if r.Key != "" {
		key := compactedKey{r.Partition, r.Key}
		c.keys[key] = append(c.keys[key], id)
	}
}

// skip records that a reader got nothing in a range of offsets.
func (c *Transactions) skip(p Partition, from, to int64) {
	for offset := from; offset < to; offset++ {
		if id := c.offsets[p][offset]; id != 0 {
			c.records[id].skipped = true
			if !c.replaced(id, func(t *transaction) bool { return t.outcome.mayCommit() }) {
				c.miss(id)
			}
		}
	}
}

// replaced reports whether compaction may have removed a record in favor of a later one with its
// key, written by a transaction that counts.
func (c *Transactions) replaced(id RecordID, counts func(*transaction) bool) bool {
	r := &c.records[id]
	others := c.keys[compactedKey{r.Partition, r.Key}]
	for i := len(others) - 1; i >= 0; i-- {
		if other := &c.records[others[i]]; other.offset > r.offset && counts(&c.transactions[other.transaction]) {
			return true
		}
	}
	return false
}

// miss records that readers do not get a record.
func (c *Transactions) miss(id RecordID) {
	t := c.records[id].transaction
	c.transactions[t].skipped = id
	c.judge(t)
}

// judge compares what readers got of a transaction with what its producer knows.
func (c *Transactions) judge(id TransactionID) {
	t := &c.transactions[id]
	switch {
	case t.reported:
		return
	case t.fenced && (t.outcome == Committed || t.read != 0):
		c.violated(NotFenced, "transaction %d of %s was committed by instance %d, which had a successor", id, t.instance.id, t.instance.generation)
	case t.read != 0 && !t.outcome.mayCommit():
		c.violated(AbortedRead, "a reader got %s", c.describe(t.read))
	case t.skipped != 0 && t.outcome == Committed:
		c.violated(Lost, "a reader did not get %s", c.describe(t.skipped))
	case t.skipped != 0 && t.read != 0:
		c.violated(Torn, "a reader got %s; one did not get %s", c.describe(t.read), c.describe(t.skipped))
	default:
		return
	}
	t.reported = true
}

// Rising starts a request for a number that never goes back, such as a last stable offset. The
// caller passes the response to the returned function. It may not be below any that was known
// before the request, while those of concurrent requests may arrive in any order.
func (c *Transactions) Rising(name string) (responded func(int64)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	least, known := c.highest[name]
	return func(value int64) {
		c.Reached(name, value)
		if known && value < least {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.violated(Backward, "%s is %d, and was %d before", name, value, least)
		}
	}
}

// Reached records a lower bound for the number that [Transactions.Rising] knows by this name.
func (c *Transactions) Reached(name string, value int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if highest, known := c.highest[name]; !known || value > highest {
		c.highest[name] = value
	}
}

// Settled records a partition's last stable offset and high watermark at a time when every
// transaction has ended or timed out.
func (c *Transactions) Settled(p Partition, lastStable, high int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if lastStable == high {
		return
	}
	at := "no acknowledged record"
	if id := c.offsets[p][lastStable]; id != 0 {
		at = c.describe(id)
	}
	c.violated(Stuck, "the last stable offset of %s stays at %d, and the high watermark is %d; there is %s", p, lastStable, high, at)
}

// Owed returns how many inputs were read whose output was not.
func (c *Transactions) Owed() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.owed
}

// Counts returns the totals so far.
func (c *Transactions) Counts() TransactionCounts {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.counts
}

// Finish reports what is missing. The caller has read every partition to its end.
func (c *Transactions) Finish() {
	c.mu.Lock()
	defer c.mu.Unlock()
	visible := func(t *transaction) bool { return t.outcome == Committed || t.read != 0 }
	for id := RecordID(1); int(id) < len(c.records); id++ {
		r := &c.records[id]
		if (!r.read || r.skipped) && visible(&c.transactions[r.transaction]) && !c.replaced(id, visible) {
			c.miss(id)
		}
		if r.Transformed && r.read && r.output == 0 {
			c.violated(Lost, "there is no output for %s", c.describe(id))
		}
	}
}

func (c *Transactions) describe(id RecordID) string {
	r := &c.records[id]
	t := &c.transactions[r.transaction]
	return fmt.Sprintf("record %d at offset %d of %s (transaction %d of %s, %s)", id, r.offset, r.Partition, r.transaction, t.instance.id, t.outcome)
}

func (c *Transactions) violated(v Violation, format string, args ...any) {
	c.report(v, fmt.Sprintf(format, args...))
}
