package checker

import (
	"slices"
	"testing"
)

var left, right, table, outputs = Partition{"in", 0}, Partition{"in", 1}, Partition{"table", 0}, Partition{"out", 0}

// script tells a history in few words. Each record gets the next offset of its partition.
type script struct {
	*Transactions
	by   Instance
	ends map[Partition]int64
}

// write begins a transaction, and has its records acknowledged.
func (s *script) write(writes ...Write) (t TransactionID, ids []RecordID) {
	t = s.Begin(s.by)
	for _, w := range writes {
		id := s.Write(t, w)
		s.Acknowledged(id, s.ends[w.Partition])
		s.ends[w.Partition]++
		ids = append(ids, id)
	}
	return t, ids
}

// run tells a whole transaction.
func (s *script) run(o Outcome, writes ...Write) []RecordID {
	t, ids := s.write(writes...)
	if o != Aborted {
		s.Committing(t)
	}
	s.Ended(t, o)
	return ids
}

// both tells a transaction with one record in left and one in right.
func (s *script) both(o Outcome) []RecordID {
	return s.run(o, Write{Partition: left}, Write{Partition: right})
}

// set tells a transaction with one record in table.
func (s *script) set(o Outcome, key string) RecordID {
	return s.run(o, Write{Partition: table, Key: key})[0]
}

// input tells a committed record that is owed an output, and its reading.
func (s *script) input() RecordID {
	id := s.run(Committed, Write{Partition: left, Transformed: true})[0]
	s.read(left, id)
	return id
}

func (s *script) output(o Outcome, input RecordID) RecordID {
	return s.run(o, Write{Partition: outputs, Input: input})[0]
}

// read tells that a reader of a whole partition got these records.
func (s *script) read(p Partition, ids ...RecordID) {
	var got []Delivery
	for _, id := range ids {
		got = append(got, Delivery{s.records[id].offset, id})
	}
	s.Read(p, 0, s.ends[p], got)
}

func (s *script) readBoth(ids []RecordID) {
	s.read(left, ids[0])
	s.read(right, ids[1])
}

var histories = map[string]struct {
	tell func(s *script)
	want Violation // none if empty
	// late says that only Finish can find it.
	late bool
}{
	"committed and read twice":  {tell: func(s *script) { r := s.both(Committed); s.readBoth(r); s.readBoth(r) }},
	"aborted and not read":      {tell: func(s *script) { s.both(Aborted); s.read(left); s.read(right) }},
	"rejected and not read":     {tell: func(s *script) { s.both(Rejected); s.read(left); s.read(right) }},
	"unknown and read":          {tell: func(s *script) { s.readBoth(s.both(Unknown)) }},
	"unknown and not read":      {tell: func(s *script) { s.both(Unknown); s.read(left); s.read(right) }},
	"committed and skipped":     {tell: func(s *script) { s.both(Committed); s.read(left) }, want: Lost},
	"committed and half read":   {tell: func(s *script) { s.read(left, s.both(Committed)[0]) }, want: Lost, late: true},
	"skipped by a later reader": {tell: func(s *script) { s.readBoth(s.both(Committed)); s.read(left) }, want: Lost},
	"aborted and read":          {tell: func(s *script) { s.readBoth(s.both(Aborted)) }, want: AbortedRead},
	"rejected and read":         {tell: func(s *script) { s.readBoth(s.both(Rejected)) }, want: AbortedRead},
	"unknown and half skipped":  {tell: func(s *script) { s.read(left, s.both(Unknown)[0]); s.read(right) }, want: Torn},
	"unknown and half read":     {tell: func(s *script) { s.read(left, s.both(Unknown)[0]) }, want: Torn, late: true},
	"unknown, and readers differ": {want: Torn, tell: func(s *script) {
		r := s.both(Unknown)
		s.read(left)
		s.readBoth(r)
	}},
	"read before the response to the commit": {tell: func(s *script) {
		t, r := s.write(Write{Partition: left})
		s.Committing(t)
		s.read(left, r...)
		s.Ended(t, Committed)
	}},
	"read while open, then committed": {want: AbortedRead, tell: func(s *script) {
		t, r := s.write(Write{Partition: left})
		s.read(left, r...)
		s.Committing(t)
		s.Ended(t, Committed)
	}},
	"read, then a definite error": {want: AbortedRead, tell: func(s *script) {
		t, r := s.write(Write{Partition: left})
		s.Committing(t)
		s.read(left, r...)
		s.Ended(t, Rejected)
	}},
	"skipped while open, then committed": {want: Lost, tell: func(s *script) {
		t, _ := s.write(Write{Partition: left})
		s.read(left)
		s.Committing(t)
		s.Ended(t, Committed)
	}},
	"a batch without a response joins the next transaction": {want: AbortedRead, tell: func(s *script) {
		t := s.Begin(s.by)
		late := s.Write(t, Write{Partition: left})
		s.Ended(t, Aborted)
		s.Read(left, 0, 1, []Delivery{{0, late}})
	}},
	"a record at two offsets": {want: Duplicated, tell: func(s *script) {
		r := s.run(Committed, Write{Partition: left})[0]
		s.Read(left, 0, 2, []Delivery{{0, r}, {1, r}})
	}},
	"an offset twice in one read": {want: Duplicated, tell: func(s *script) {
		r := s.run(Committed, Write{Partition: left})[0]
		s.read(left, r, r)
	}},
	"two records at one offset": {want: Conflict, tell: func(s *script) {
		s.run(Aborted, Write{Partition: left})
		s.ends[left] = 0
		s.run(Aborted, Write{Partition: left})
	}},
	"a record of nobody":            {want: Conflict, tell: func(s *script) { s.Read(left, 0, 1, []Delivery{{0, 7}}) }},
	"a record of another partition": {want: Conflict, tell: func(s *script) { s.read(right, s.both(Aborted)[0]) }},

	"a fenced commit is rejected": {tell: func(s *script) { s.Initialized("id"); s.both(Rejected) }},
	"another id fences nobody":    {tell: func(s *script) { s.Initialized("other"); s.readBoth(s.both(Committed)) }},
	"a commit races the successor": {tell: func(s *script) {
		t, r := s.write(Write{Partition: left})
		s.Committing(t)
		s.Initialized("id")
		s.Ended(t, Committed)
		s.read(left, r...)
	}},
	"a fenced commit succeeds": {want: NotFenced, tell: func(s *script) { s.Initialized("id"); s.both(Committed) }},
	"a fenced commit is read":  {want: NotFenced, tell: func(s *script) { s.Initialized("id"); s.readBoth(s.both(Unknown)) }},

	"a replaced value is compacted": {tell: func(s *script) { s.set(Committed, "k"); s.read(table, s.set(Unknown, "k")) }},
	"another key replaces a value":  {want: Lost, tell: func(s *script) { s.set(Committed, "k"); s.read(table, s.set(Committed, "l")) }},
	"an abort replaces a value":     {want: Lost, tell: func(s *script) { s.set(Committed, "k"); s.set(Aborted, "k"); s.read(table) }},
	"the older value is kept": {want: Lost, tell: func(s *script) {
		old := s.set(Committed, "k")
		s.set(Committed, "k")
		s.read(table, old)
	}},
	"an unknown outcome that is an abort replaces a value": {want: Lost, late: true, tell: func(s *script) {
		s.read(table, s.set(Committed, "k"))
		s.set(Unknown, "k")
		s.read(table)
	}},

	"one output after an aborted one": {tell: func(s *script) {
		in := s.input()
		s.output(Aborted, in)
		s.read(outputs, s.output(Committed, in))
	}},
	"two outputs": {want: Duplicated, tell: func(s *script) {
		in := s.input()
		s.read(outputs, s.output(Unknown, in), s.output(Committed, in))
	}},
	"no output": {want: Lost, late: true, tell: func(s *script) { s.output(Aborted, s.input()); s.read(outputs) }},

	"concurrent requests return in any order": {tell: func(s *script) {
		slow := s.Rising("offset")
		s.Rising("offset")(5)
		slow(4)
		s.Rising("offset")(5)
		s.Rising("another")(-1)
	}},
	"an offset goes back":        {want: Backward, tell: func(s *script) { s.Rising("offset")(5); s.Rising("offset")(4) }},
	"a committed offset is gone": {want: Backward, tell: func(s *script) { s.Reached("offset", 0); s.Rising("offset")(-1) }},
	"stable up to the end":       {tell: func(s *script) { s.Settled(left, 3, 3) }},
	"open after its timeout":     {want: Stuck, tell: func(s *script) { s.both(Aborted); s.Settled(left, 0, 1) }},
}

func newScript(report func(Violation, string)) *script {
	s := &script{Transactions: NewTransactions(report), ends: map[Partition]int64{}}
	s.by = s.Initialized("id")
	return s
}

func TestTransactionHistories(t *testing.T) {
	for name, h := range histories {
		t.Run(name, func(t *testing.T) {
			var got, want []Violation
			s := newScript(func(v Violation, detail string) { t.Log(v, detail); got = append(got, v) })
			if h.want != "" {
				want = append(want, h.want)
			}
			h.tell(s)
			if early := len(got) > 0; early != (h.want != "" && !h.late) {
				t.Errorf("before Finish: %q", got)
			}
			if s.Finish(); !slices.Equal(got, want) {
				t.Errorf("violations %q, want %q", got, want)
			}
		})
	}
}

func TestTransactionCounts(t *testing.T) {
	s := newScript(func(v Violation, detail string) { t.Error(v, detail) })
	first, second := s.input(), s.run(Committed, Write{Partition: right, Transformed: true})[0]
	s.read(outputs, s.output(Unknown, second)) // before its input is read
	s.read(right, second)
	s.output(Aborted, first)
	s.Initialized("id")
	s.output(Rejected, first)
	want := TransactionCounts{Committed: 2, Aborted: 1, Rejected: 1, Unknown: 1, Fenced: 1, Read: 3, Outputs: 1}
	if got := s.Counts(); got != want || s.Owed() != 1 {
		t.Errorf("%+v and %d outputs owed, want %+v and 1", got, s.Owed(), want)
	}
}
