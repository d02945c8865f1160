package checker

import (
	"slices"
	"testing"
	"time"
)

// queueScript tells a history of one record. Its times are in seconds.
type queueScript struct {
	*Queue
	task    Task
	letters int64
}

func seconds(from, to int64) Span { return Span{time.Unix(from, 0), time.Unix(to, 0)} }

func (s *queueScript) deliver(count int16, from, to int64) *queueScript {
	s.task.Deliveries = count
	s.Delivered(s.task, seconds(from, to))
	return s
}

func (s *queueScript) send(ack Ack) *queueScript {
	s.Acknowledging(s.task, ack)
	return s
}

func (s *queueScript) confirm(ack Ack, from, to int64) *queueScript {
	s.send(ack).Confirmed(s.task, ack, seconds(from, to))
	return s
}

func (s *queueScript) hold(term int32, from, to int64) *queueScript {
	s.Held(s.task.Position, Hold{Span: seconds(from, to), Term: term})
	return s
}

func (s *queueScript) letter(id RecordID, count int16) *queueScript {
	s.DeadLetter(Task{s.task.Position, id, count}, s.letters)
	s.letters++
	return s
}

// redriving has the record rejected, and its redrive begun at second 10.
func (s *queueScript) redriving() *queueScript {
	s.confirm(Reject, 2, 3).letter(1, 1).Redriving(s.task.Position, time.Unix(10, 0))
	return s
}

func (s *queueScript) inDoubt() *queueScript {
	s.RedriveInDoubt(s.task.Position)
	return s
}

func (s *queueScript) redriven() *queueScript {
	s.redriving().Redriven(s.task.Position)
	return s
}

func (s *queueScript) trim(below int64) *queueScript {
	s.Trimming(Position{s.task.Partition, below})
	return s
}

// Each history begins with record 1 at offset 7, and its first delivery from second 0 to 1.
func TestQueue(t *testing.T) {
	type script = *queueScript
	for name, c := range map[string]struct {
		want Violation
		play func(script)
	}{
		"accepted":                         {"", func(s script) { s.confirm(Accept, 2, 3) }},
		"accepted without a response":      {"", func(s script) { s.send(Accept) }},
		"back after an unconfirmed accept": {"", func(s script) { s.send(Accept).deliver(1, 4, 5) }},
		"back after a renewal":             {"", func(s script) { s.confirm(Renew, 2, 3).deliver(1, 4, 5).send(Accept) }},
		"fetched during the accept":        {"", func(s script) { s.confirm(Accept, 2, 3).deliver(1, 3, 5) }},
		"fetched after the accept":         {Revived, func(s script) { s.confirm(Accept, 2, 3).deliver(1, 4, 5) }},
		"the same, told in reverse":        {Revived, func(s script) { s.deliver(1, 4, 5).confirm(Accept, 2, 3) }},
		"fetched after the reject":         {Revived, func(s script) { s.confirm(Reject, 2, 3).deliver(2, 4, 5).letter(1, 1) }},
		"accepted twice":                   {Revived, func(s script) { s.confirm(Accept, 2, 3).confirm(Accept, 2, 3) }},

		"held in turn":                {"", func(s script) { s.hold(1, 3, 5).hold(1, 1, 3).hold(1, 5, 6).send(Accept) }},
		"held in two terms":           {"", func(s script) { s.hold(1, 1, 4).hold(2, 3, 5).send(Accept) }},
		"a lock that ended in flight": {"", func(s script) { s.hold(1, 1, 9).hold(1, 5, 4).send(Accept) }},
		"held at once":                {HeldTwice, func(s script) { s.hold(1, 1, 4).hold(1, 3, 5).send(Accept) }},

		"back after the backoff":   {"", func(s script) { s.confirm(Release, 2, 3).deliver(2, 4, 12).send(Accept) }},
		"back within the backoff":  {Early, func(s script) { s.confirm(Release, 2, 3).deliver(2, 4, 11).send(Accept) }},
		"a release is not counted": {Miscounted, func(s script) { s.confirm(Release, 2, 3).deliver(1, 4, 12).send(Accept) }},
		"above the limit":          {Miscounted, func(s script) { s.deliver(4, 2, 3).send(Accept) }},

		"forgotten":         {Lost, func(s script) {}},
		"released for good": {Lost, func(s script) { s.confirm(Release, 2, 3) }},
		"never delivered":   {Lost, func(s script) { s.send(Accept).Produced(s.Write(s.task.Partition), Position{s.task.Partition, 8}) }},
		"trimmed":           {"", func(s script) { s.trim(8).trim(2) }},
		"trimmed up to it":  {Lost, func(s script) { s.trim(7) }},

		"rejected, with two letters": {"", func(s script) { s.confirm(Reject, 2, 3).letter(1, 1).letter(1, 1) }},
		"rejected, without a letter": {Lost, func(s script) { s.confirm(Reject, 2, 3).trim(8) }},
		"out of deliveries":          {"", func(s script) { s.letter(1, 3) }},
		"dead with a delivery left":  {WronglyDead, func(s script) { s.letter(1, 2) }},
		"accepted and dead":          {WronglyDead, func(s script) { s.confirm(Accept, 2, 3).letter(1, 3) }},
		"not copied":                 {Lost, func(s script) { s.letter(0, 3) }},
		"not copied after a trim":    {"", func(s script) { s.trim(8).letter(0, 3) }},

		"redriven and accepted":                {"", func(s script) { s.redriven().deliver(1, 9, 11).confirm(Accept, 12, 13) }},
		"redriven and dead again":              {"", func(s script) { s.redriven().deliver(1, 11, 12).confirm(Reject, 13, 14).letter(1, 1) }},
		"redriven and trimmed":                 {"", func(s script) { s.redriven().trim(8) }},
		"a redrive without a result":           {"", func(s script) { s.redriving().inDoubt() }},
		"redriven and forgotten":               {Lost, func(s script) { s.redriven() }},
		"the same, with its letter read twice": {Lost, func(s script) { s.redriven().DeadLetter(s.task, 0) }},
		"rejected again, without a letter":     {Lost, func(s script) { s.redriving().deliver(1, 11, 12).confirm(Reject, 13, 14) }},
		"not found by its redrive":             {Lost, func(s script) { s.redriving().OriginalGone(s.task.Position) }},
		"back before its redrive":              {Revived, func(s script) { s.redriving().deliver(1, 8, 9) }},
		"back twice for one redrive":           {Revived, func(s script) { s.redriven().confirm(Accept, 12, 13).deliver(1, 14, 15) }},
		"back twice for two requests": {"", func(s script) {
			s.redriven().inDoubt().confirm(Accept, 12, 13).deliver(1, 14, 15).confirm(Accept, 16, 17)
		}},

		"the letter of another record": {Conflict, func(s script) { s.letter(s.Write(s.task.Partition), 3) }},
		"a value that nobody sent":     {Conflict, func(s script) { s.task.Record = 9; s.deliver(2, 2, 3).send(Accept) }},
		"a value at two offsets":       {Conflict, func(s script) { s.send(Accept).task.Offset++; s.deliver(1, 2, 3).send(Accept) }},
	} {
		t.Run(name, func(t *testing.T) {
			var got, want []Violation
			q := NewQueue(QueuePolicy{DeliveryLimit: 3, Backoff: 10 * time.Second}, func(v Violation, detail string) {
				t.Log(detail)
				got = append(got, v)
			})
			at := Position{Partition{Topic: "jobs"}, 7}
			s := &queueScript{Queue: q, task: Task{Position: at, Record: q.Write(at.Partition)}}
			q.Produced(s.task.Record, at)
			c.play(s.deliver(1, 0, 1))
			q.Finish()
			q.Finish()
			if c.want != "" {
				want = append(want, c.want)
			}
			if !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}
