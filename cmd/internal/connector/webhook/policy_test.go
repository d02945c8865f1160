package webhook

import (
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"
	"time"
)

const (
	second = time.Second
	minute = time.Minute
)

// traffic is records at even intervals, whose keys take turns. With no keys, the records have no order.
type traffic struct {
	records, keys int
	every         time.Duration
}

// response is what a simulated endpoint does with a request.
type response struct {
	status     int
	retryAfter string
	timesOut   bool
}

var (
	accepted   = response{status: http.StatusOK}
	badGateway = response{status: http.StatusBadGateway}
	noResponse = response{timesOut: true}
)

// behavior responds to the request for a record, at a time since the start.
type behavior func(record int, at time.Duration) response

func healthy(int, time.Duration) response { return accepted }

// downBetween fails all requests for a time.
func (b behavior) downBetween(from, to time.Duration, with response) behavior {
	return func(record int, at time.Duration) response {
		if at >= from && at < to {
			return with
		}
		return b(record, at)
	}
}

// flappingBetween is down, but for a part of each period.
func (b behavior) flappingBetween(from, to, up, period time.Duration) behavior {
	return func(record int, at time.Duration) response {
		if at >= from && at < to && at%period < period-up {
			return badGateway
		}
		return b(record, at)
	}
}

// failingUntil fails so many of a hundred requests, at random.
func (b behavior) failingUntil(to time.Duration, percent int) behavior {
	random := rand.New(rand.NewPCG(1, 2))
	return func(record int, at time.Duration) response {
		if at < to && random.IntN(100) < percent {
			return badGateway
		}
		return b(record, at)
	}
}

// passingOneAt lets the first request after each of these times through.
func (b behavior) passingOneAt(times ...time.Duration) behavior {
	return func(record int, at time.Duration) response {
		if len(times) > 0 && at >= times[0] {
			times = times[1:]
			return accepted
		}
		return b(record, at)
	}
}

// refusing always gives some records a response.
func (b behavior) refusing(with response, records ...int) behavior {
	return func(record int, at time.Duration) response {
		if slices.Contains(records, record) {
			return with
		}
		return b(record, at)
	}
}

// simulation runs a policy on virtual time. As in client.Run, a record waits for the one before it of its key.
type simulation struct {
	traffic
	policy   *policy
	endpoint behavior

	now    time.Duration
	events []event // sorted by time

	finished    int
	requests    map[int]int  // by record
	sentAhead   map[int]bool // the records that were delivered so
	deadLetters []int
	delays      []time.Duration // from each delivered record's arrival
}

type event struct {
	at time.Duration
	do func()
}

func simulate(load traffic, attempts int, endpoint behavior) *simulation {
	random := rand.New(rand.NewPCG(3, 4))
	seeded := defaultTiming
	seeded.jitter = func(below time.Duration) time.Duration { return time.Duration(random.Int64N(int64(below))) }

	s := &simulation{traffic: load, policy: newPolicy(attempts, seeded), endpoint: endpoint, requests: map[int]int{}, sentAhead: map[int]bool{}}
	for record := range s.records {
		if s.keys == 0 || record < s.keys {
			s.begin(record)
		}
	}

	for len(s.events) > 0 && s.events[0].at < time.Hour {
		next := s.events[0]
		s.events = s.events[1:]
		s.now = next.at
		next.do()
	}
	slices.Sort(s.deadLetters)
	return s
}

func (s *simulation) clock() time.Time { return someTime.Add(s.now) }

func (s *simulation) arrival(record int) time.Duration { return time.Duration(record) * s.every }

// after adds an event. No two steps happen at the same instant.
func (s *simulation) after(wait time.Duration, do func()) {
	at := s.now + max(wait, 0) + time.Microsecond
	i, _ := slices.BinarySearchFunc(s.events, at, func(e event, at time.Duration) int { return int(e.at - at) })
	s.events = slices.Insert(s.events, i, event{at, do})
}

func (s *simulation) begin(record int) {
	s.after(s.arrival(record)-s.now, func() { s.send(record) })
}

func (s *simulation) send(record int) {
	at := place{offset: int64(record)}
	if s.policy.takeSuperseded(at) != nil {
		s.giveUp(record)
		return
	}
	if wait := s.policy.delay(at, s.clock()); wait > 0 {
		s.after(wait, func() { s.send(record) })
		return
	}

	sent := s.clock()
	s.request(record, func(o outcome) {
		if o.result == delivered {
			s.noteDelivery(record, sent)
			s.finish(record)
			return
		}

		next := s.policy.decide(at, o, sent, s.clock(), nil)
		switch {
		case next.giveUp:
			s.giveUp(record)
		case next.sendAhead:
			s.sendAhead([]place{at}, next.wait)
		default:
			s.after(next.wait, func() { s.send(record) })
		}
	})
}

// sendAhead sends the record behind the earlier ones. Unless one is delivered, the first then waits.
func (s *simulation) sendAhead(earlier []place, wait time.Duration) {
	sendFirst := func() { s.send(int(earlier[0].offset)) }
	record := s.nextOfKey(int(earlier[len(earlier)-1].offset))
	at := place{offset: int64(record)}
	sent := s.clock()

	isBehind := record < s.records && s.arrival(record) <= s.now
	if !isBehind || !s.policy.beginAhead(earlier, sent) {
		s.after(wait, sendFirst)
		return
	}

	s.request(record, func(o outcome) {
		goesOn := s.policy.endAhead(at, earlier, o, sent, s.clock())
		switch {
		case o.result == delivered:
			s.noteDelivery(record, sent)
			s.sentAhead[record] = true
			s.finished++
			s.after(0, sendFirst)
		case goesOn:
			s.sendAhead(append(earlier, at), wait)
		default:
			s.after(wait, sendFirst)
		}
	})
}

// request asks the endpoint, and calls done when the outcome is known.
func (s *simulation) request(record int, done func(outcome)) {
	s.requests[record]++
	got := s.endpoint(record, s.now)
	o := outcomeOfResponse(got.status, http.Header{"Retry-After": {got.retryAfter}}, s.clock())

	takes := time.Millisecond
	switch {
	case got.timesOut:
		o = outcome{result: failed, timedOut: true}
		takes = defaultTimeout
	case o.result == delivered:
		// Successes take longer than failures, so some arrive after an outage has begun.
		takes = 20 * time.Millisecond
	}
	s.after(takes, func() { done(o) })
}

func (s *simulation) noteDelivery(record int, sent time.Time) {
	s.policy.noteDelivery(place{offset: int64(record)}, sent, s.clock())
	s.delays = append(s.delays, s.now-s.arrival(record))
}

func (s *simulation) giveUp(record int) {
	s.deadLetters = append(s.deadLetters, record)
	s.finish(record)
}

func (s *simulation) finish(record int) {
	s.finished++
	if next := s.nextOfKey(record); next < s.records {
		s.begin(next)
	}
}

// nextOfKey returns the unfinished record behind one, or a number beyond the last.
func (s *simulation) nextOfKey(record int) int {
	if s.keys == 0 {
		return s.records
	}

	next := record + s.keys
	for s.sentAhead[next] {
		next += s.keys
	}
	return next
}

func TestPolicy(t *testing.T) {
	up := behavior(healthy)
	down := up.downBetween(0, 30*minute, badGateway)
	bad := response{status: http.StatusInternalServerError}

	batch := func(records, keys int) traffic { return traffic{records, keys, time.Millisecond} }
	steady := func(keys int) traffic { return traffic{3000, keys, 200 * time.Millisecond} }

	for name, test := range map[string]struct {
		traffic     traffic
		attempts    int
		endpoint    behavior
		deadLetters []int
		waiting     int           // the records that are not finished after an hour
		within      time.Duration // by when all are, if that matters
		isUnnamed   bool          // no warning names a record that waits
	}{
		"an outage from the start":     {traffic: batch(20, 0), attempts: 1, endpoint: down},
		"an outage of one record":      {traffic: batch(1, 0), attempts: 1, endpoint: down},
		"an outage in steady traffic":  {traffic: steady(40), attempts: 1, endpoint: up.downBetween(minute, 30*minute, badGateway)},
		"an outage of a single key":    {traffic: steady(1), attempts: 1, endpoint: up.downBetween(minute, 30*minute, badGateway)},
		"an outage in a backlog":       {traffic: batch(3000, 8), attempts: 1, endpoint: up.downBetween(second, 30*minute, badGateway)},
		"an outage in sparse traffic":  {traffic: traffic{50, 0, 7 * second}, attempts: 1, endpoint: up.downBetween(30*second, 30*minute, bad)},
		"an outage after a failure":    {traffic: steady(40), attempts: 3, endpoint: up.downBetween(minute, 30*minute, bad).downBetween(59*second, 59100*time.Millisecond, bad)},
		"a failure after an outage":    {traffic: batch(20, 0), attempts: 10, endpoint: down.failingUntil(31*minute, 20)},
		"a few successes in an outage": {traffic: batch(20, 0), attempts: 2, endpoint: down.passingOneAt(second, minute, 2*minute, 5*minute)},
		"successes of new records":     {traffic: steady(0), attempts: 2, endpoint: down.passingOneAt(3*second, minute, 2*minute, 5*minute)},
		"successes of a single key":    {traffic: steady(1), attempts: 2, endpoint: down.passingOneAt(minute, minute, minute, 5*minute)},
		"flapping with many keys":      {traffic: steady(40), attempts: 10, endpoint: up.flappingBetween(minute, 10*minute, 2*second, 20*second)},
		"flapping with three keys":     {traffic: batch(30000, 3), attempts: 10, endpoint: up.flappingBetween(second, 10*minute, 2*second, 20*second)},
		"flapping without keys":        {traffic: steady(0), attempts: 10, endpoint: up.flappingBetween(minute, 10*minute, 2*second, 20*second)},
		"nine in ten fail":             {traffic: steady(40), attempts: 10, endpoint: up.failingUntil(10*minute, 90)},

		"a bad record in steady traffic":      {traffic: steady(40), attempts: 10, endpoint: up.refusing(bad, 7), deadLetters: []int{7}},
		"the first of a handful":              {traffic: batch(4, 0), attempts: 10, endpoint: up.refusing(bad, 0), deadLetters: []int{0}, within: minute},
		"the last of a handful":               {traffic: traffic{4, 0, 2 * second}, attempts: 10, endpoint: up.refusing(bad, 3), deadLetters: []int{3}, within: minute},
		"one of a handful with one key":       {traffic: batch(4, 1), attempts: 3, endpoint: up.refusing(bad, 1), deadLetters: []int{1}, within: 11 * second},
		"two of a handful":                    {traffic: batch(10, 0), attempts: 10, endpoint: up.refusing(bad, 2, 6), deadLetters: []int{2, 6}, within: minute},
		"one for each key":                    {traffic: batch(300, 3), attempts: 10, endpoint: up.refusing(bad, 30, 61, 92), deadLetters: []int{30, 61, 92}},
		"a bad record in an outage":           {traffic: batch(20, 0), attempts: 10, endpoint: down.refusing(bad, 7), deadLetters: []int{7}, within: 33 * minute},
		"two among chance failures":           {traffic: steady(0), attempts: 10, endpoint: up.failingUntil(time.Hour, 5).refusing(bad, 7, 8), deadLetters: []int{7, 8}},
		"a rejected record":                   {traffic: batch(1, 0), attempts: 10, endpoint: up.refusing(response{status: 422}, 0), deadLetters: []int{0}, within: second},
		"a bad record with nothing behind it": {traffic: batch(1, 1), attempts: 1, endpoint: up.refusing(bad, 0), waiting: 1},

		"the first of a key is bad":       {traffic: batch(3, 1), attempts: 10, endpoint: up.refusing(bad, 0), deadLetters: []int{0}, within: minute},
		"four bad in a row":               {traffic: batch(9, 1), attempts: 10, endpoint: up.refusing(bad, 0, 1, 2, 3), deadLetters: []int{0, 1, 2, 3}, within: minute},
		"five bad in a row":               {traffic: batch(9, 1), attempts: 10, endpoint: up.refusing(bad, 0, 1, 2, 3, 4), waiting: 9},
		"each key begins badly":           {traffic: batch(8, 4), attempts: 10, endpoint: up.refusing(bad, 0, 1, 2, 3), deadLetters: []int{0, 1, 2, 3}, within: 6 * minute},
		"two bad after an outage":         {traffic: batch(40, 10), attempts: 10, endpoint: down.refusing(bad, 5, 20), deadLetters: []int{5, 20}, within: 35 * minute},
		"the first of a key times out":    {traffic: batch(3, 1), attempts: 3, endpoint: up.refusing(noResponse, 0), deadLetters: []int{0}, within: 2 * minute},
		"an outage ends during a timeout": {traffic: batch(3, 1), attempts: 2, endpoint: up.downBetween(0, 25*second, noResponse)},
		"the first of a key gets 503":     {traffic: batch(3, 1), attempts: 1, endpoint: up.refusing(response{status: 503}, 0), waiting: 3, isUnnamed: true},
	} {
		s := simulate(test.traffic, test.attempts, test.endpoint)

		if !slices.Equal(s.deadLetters, test.deadLetters) {
			t.Errorf("%s: the dead letters are %d, want %d", name, s.deadLetters, test.deadLetters)
		}
		if waiting := s.records - s.finished; waiting != test.waiting {
			t.Errorf("%s: %d records wait, want %d", name, waiting, test.waiting)
		}
		if test.within > 0 && s.now > test.within {
			t.Errorf("%s: it took %s, want at most %s", name, s.now, test.within)
		}
		if _, isNamed := s.policy.oldestStuck(s.clock()); isNamed != (test.waiting > 0 && !test.isUnnamed) {
			t.Errorf("%s: is a stuck record named? %t", name, isNamed)
		}
	}
}

func TestABadRecordGetsJustItsAttempts(t *testing.T) {
	endpoint := behavior(healthy).refusing(badGateway, 0)
	if got := simulate(traffic{4, 0, time.Millisecond}, 5, endpoint).requests[0]; got != 5 {
		t.Errorf("%d requests", got)
	}
}

func TestOneRecordStarvesNoOthers(t *testing.T) {
	for _, always := range []response{{status: 503}, {status: 429, retryAfter: "20"}, {status: 500, retryAfter: "20"}} {
		s := simulate(traffic{3000, 0, second}, 1, behavior(healthy).refusing(always, 0))

		late := 0
		for _, delay := range s.delays {
			if delay > second {
				late++
			}
		}
		if late > s.records/10 || s.finished != s.records-1 || len(s.deadLetters) > 0 {
			t.Errorf("%v: %d records are finished, %d late and %d dead", always, s.finished, late, len(s.deadLetters))
		}
	}
}

func TestALargeOutageGetsFewRequests(t *testing.T) {
	s := simulate(traffic{500, 0, 10 * time.Millisecond}, 10, behavior(healthy).downBetween(0, 2*time.Hour, badGateway))

	total := 0
	for _, requests := range s.requests {
		total += requests
	}
	if total > 3600*5 {
		t.Errorf("%d requests in an hour", total)
	}
}

func TestALongOutageSendsAheadSeldom(t *testing.T) {
	s := simulate(traffic{20, 10, time.Millisecond}, 10, behavior(healthy).downBetween(0, 2*time.Hour, badGateway))

	rounds := 0
	for record := 10; record < 20; record++ {
		rounds += s.requests[record]
	}
	if rounds == 0 || rounds > 16 {
		t.Errorf("%d records were sent ahead in an hour", rounds)
	}
}

func TestARebalanceForgetsOnlyRevokedRecords(t *testing.T) {
	p := newPolicy(defaultAttempts, defaultTiming)
	stays, goes := place{partition: 0}, place{partition: 1}
	revoked := make(chan struct{})
	p.decide(stays, outcome{result: failed}, someTime, someTime, nil)
	p.decide(goes, outcome{result: failed}, someTime, someTime, revoked)

	close(revoked)
	p.forgetRevoked()
	if len(p.failing) != 1 || p.failing[stays] == nil || p.excess != 1 {
		t.Errorf("%v are failing, with an excess of %d", p.failing, p.excess)
	}
}
