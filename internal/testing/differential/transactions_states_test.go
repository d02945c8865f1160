//go:build differential

package differential

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// transactionStates bring a new transactional id into a state, with records in partition 0 of the
// topic. Each returns the newest producer, whose epoch is at least 1.
var transactionStates = map[string]func(p transactor, topic string) transactor{
	"unknown":      func(p transactor, _ string) transactor { p.id += "-unknown"; return p },
	"empty":        func(p transactor, _ string) transactor { return p },
	"raised":       func(p transactor, _ string) transactor { return p.do(p.initRequest(4)) },
	"open":         transactor.begin,
	"committed":    func(p transactor, topic string) transactor { return p.begin(topic).end(4, true) },
	"aborted":      func(p transactor, topic string) transactor { return p.begin(topic).end(4, false) },
	"committed v5": func(p transactor, topic string) transactor { return p.begin(topic).end(5, true) },
	"aborted v5":   func(p transactor, topic string) transactor { return p.begin(topic).end(5, false) },
	"open after v5": func(p transactor, topic string) transactor {
		return p.begin(topic).end(5, true).begin(topic)
	},
	"taken over after a commit": func(p transactor, topic string) transactor {
		return p.begin(topic).end(4, true).successor()
	},
	"taken over while open": func(p transactor, topic string) transactor { return p.begin(topic).successor() },
	"timed out": func(p transactor, topic string) transactor {
		init := p.initRequest(4)
		init.TransactionTimeoutMillis = 1
		p = p.do(init)
		p.do(p.addRequest(3, topic, 0))
		p.s.eventually(p.describeRequest(), func(r kmsg.Response) bool {
			return r.(*kmsg.DescribeTransactionsResponse).TransactionStates[0].State == "CompleteAbort"
		})
		p.epoch++
		return p
	},
}

func (p transactor) begin(topic string) transactor {
	p.s.t.Helper()
	return p.do(p.produceRequest(addingProduce, topic, 0, 0))
}

func (p transactor) end(version int16, commit bool) transactor {
	p.s.t.Helper()
	return p.do(p.endRequest(version, commit))
}

// senders derive the sender of a request from the newest producer.
var senders = map[string]func(*transactor){
	"current":  func(*transactor) {},
	"previous": func(p *transactor) { p.epoch-- },
	"older":    func(p *transactor) { p.epoch -= 2 },
	"future":   func(p *transactor) { p.epoch++ },
	"wrong":    func(p *transactor) { p.producer += 1 << 40 },
}

// transactionRequests are the requests of a producer, on both sides of each version that changes a
// code or a rule. Nothing has added partition 1 or the group.
func transactionRequests(topic, group string) map[string]func(transactor) kmsg.Request {
	requests := map[string]func(transactor) kmsg.Request{}
	for _, v := range []int16{3, 4} {
		requests[fmt.Sprint("init v", v)] = func(p transactor) kmsg.Request { return p.initRequest(v) }
	}
	for _, v := range []int16{1, 2} {
		requests[fmt.Sprint("add v", v)] = func(p transactor) kmsg.Request { return p.addRequest(v, topic, 1) }
		requests[fmt.Sprint("add group v", v)] = func(p transactor) kmsg.Request { return p.addGroupRequest(v, group) }
	}
	for _, v := range []int16{1, 2, 4, 5} {
		requests[fmt.Sprint("commit v", v)] = func(p transactor) kmsg.Request { return p.endRequest(v, true) }
		requests[fmt.Sprint("abort v", v)] = func(p transactor) kmsg.Request { return p.endRequest(v, false) }
	}
	for _, v := range []int16{10, 11, 12} {
		requests[fmt.Sprint("produce v", v)] = func(p transactor) kmsg.Request { return p.produceRequest(v, topic, 1, 0) }
		requests[fmt.Sprint("continue v", v)] = func(p transactor) kmsg.Request { return p.produceRequest(v, topic, 0, 2) }
	}
	for _, v := range []int16{3, 4, 5} {
		requests[fmt.Sprint("offsets v", v)] = func(p transactor) kmsg.Request { return p.commitRequest(v, group, topic, 7, 0) }
	}
	return requests
}

// Every request from every sender in every state of a transactional id. A state serves until a
// request is accepted or has changed it. The label that names the case is for the report.
func TestTransactionStates(t *testing.T) {
	for _, state := range sortedKeys(transactionStates) {
		t.Run(state, func(t *testing.T) {
			s := newScene(t)
			topic := s.createTopic("t", 2)
			requests := transactionRequests(topic, s.name("g"))
			var p transactor
			var before kmsg.Response
			for _, sender := range sortedKeys(senders) {
				for _, name := range sortedKeys(requests) {
					if !deterministic(state, sender, name) {
						continue
					}
					if before == nil {
						p = transactionStates[state](s.newTransactor(fmt.Sprint(s.requests)).successor().successor(), topic)
						before = s.do(p.describeRequest())
					}
					from := p
					senders[sender](&from)
					labels := []string{name + " from the " + sender + " producer", stateCondition(state, sender, name)}
					resp := s.do(requests[name](from), labels...)
					if s.diverged || Format(s.do(p.describeRequest(), labels...)) != Format(before) || accepted(resp) {
						before = nil
					}
					if s.diverged || labels[1] == wrongInit { // only one broker may have written a marker
						s.diverged = false
						topic = s.createTopic(fmt.Sprint("t", s.requests), 2)
						requests = transactionRequests(topic, s.name("g"))
					}
				}
			}
		})
	}
}

// deterministic reports whether the responses in a case depend on nothing but the case.
func deterministic(state, sender, request string) bool {
	if sender == "current" && state == "timed out" { // its next transaction times out at once
		return false
	}
	// Sequence 2 is a gap in a new epoch, for which both brokers go by the batches that they have
	// rejected before. TestProduceOddTransactionalBatches has gaps.
	return sender != "current" || request != "continue v12" || hasPrefix(state, "open") || state == "committed" || state == "aborted"
}

const wrongInit = "InitProducerId names a wrong epoch while a transaction is open"

// stateCondition returns the condition of the table that holds for a case, or "".
func stateCondition(state, sender, request string) string {
	raised := state == "aborted v5" || state == "committed v5" || state == "timed out"
	switch init, previous := hasPrefix(request, "init"), sender == "previous"; {
	case init && hasPrefix(state, "open") && sender != "current":
		return wrongInit
	case init && (hasPrefix(state, "open") || raised && previous):
		return "the producer has resumed after the end of a transaction"
	case previous && state == "taken over after a commit" && hasPrefix(request, "commit"):
		return "a commit is retried after the next instance has started"
	case previous && state == "committed v5" && hasPrefix(request, "commit"):
		return "a commit of version 5 is repeated in an earlier version"
	case previous && raised && request == "commit v5":
		return "version 5 commits a transaction that was aborted"
	case previous && (state == "committed" || state == "aborted") && (request == "commit v5" || request == "abort v5"):
		return "version 5 names the epoch before one that was kept"
	}
	return ""
}
