package copycheck

import (
	"fmt"
	"maps"
	"math"
	"sync"
)

// A tick orders the events that the model hears of. It has nothing to do with the time of day.
type tick int

const never tick = math.MaxInt

// A period is the ticks between the start of a command and its end. A copy that the command makes
// must have what was confirmed at the start, and may have what was sent before the end.
type period struct{ from, to tick }

// A kind is a class of facts, or of differences.
type kind string

// The kinds of facts.
const (
	groupOffset    kind = "offset"
	setting        kind = "setting"
	partitionCount kind = "partitions"
	replication    kind = "replication"
	acl            kind = "ACL"
	quota          kind = "quota"
	latestSchema   kind = "latest schema"
)

// A fact names something in a cluster that has one value at a time.
type fact struct {
	kind kind
	name string
}

// absent is the value of a fact that was never set, or was deleted.
const absent = ""

func offsetOf(group string, partition int32) fact {
	return fact{groupOffset, fmt.Sprintf("%s in partition %d", group, partition)}
}

// A version is a value that a fact may have had.
type version struct {
	value    string
	sent     tick // when a client asked for it
	replaced tick // when a later version was confirmed
}

// A history has all versions of some facts, the oldest first.
type history map[fact][]*version

// during returns the values that a fact may have had within a period.
func (h history) during(f fact, p period) []string {
	if len(h[f]) == 0 {
		return []string{absent}
	}

	var values []string
	for _, v := range h[f] {
		if v.sent <= p.to && v.replaced > p.from {
			values = append(values, v.value)
		}
	}
	return values
}

// An outcome is what a producer knows about a record.
type outcome int

const (
	unanswered   outcome = iota // it may be in the log or not
	acknowledged                // in a transaction: committed
	aborted                     // its transaction is never committed
)

// A record is one that a producer has sent.
type record struct {
	outcome   outcome
	partition int32
	sent      tick

	// These are set once it is acknowledged.
	offset    int64
	confirmed tick
}

// A trim allows a partition to lack the records below an offset.
type trim struct {
	partition int32
	offset    int64
	sent      tick
}

// A topic lasts from its creation or restore to its deletion. The next one of its name is another.
type topic struct {
	name    string
	facts   history
	records map[string]*record // by their content, which is unique
	trims   []trim
}

// A model is what the clients of the source cluster were told. It is safe for concurrent use.
type model struct {
	mu     sync.Mutex
	clock  tick
	facts  history           // those that belong to no topic
	topics map[string]*topic // those that exist now
	// erasures are by the content of the erased records, which the copies of a topic share.
	erasures map[string][]erasure
}

func newModel() *model {
	return &model{facts: history{}, topics: map[string]*topic{}, erasures: map[string][]erasure{}}
}

// now returns a tick that is after all events so far, and before all later ones.
func (m *model) now() tick {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.next()
}

// since returns the period from a tick until now.
func (m *model) since(from tick) period { return period{from, m.now()} }

func (m *model) next() tick {
	m.clock++
	return m.clock
}

// create adds an empty topic.
func (m *model) create(name string) *topic {
	m.mu.Lock()
	defer m.mu.Unlock()

	t := &topic{name: name, facts: history{}, records: map[string]*record{}}
	m.topics[name] = t
	return t
}

// adopt adds a restored topic as a client has read it. From now on that is what it must keep.
func (m *model) adopt(name string, seen *topicView) {
	t := m.create(name)
	for f, value := range seen.facts {
		m.set(t.facts, f, value)
	}

	for partition, records := range seen.records {
		for _, r := range records {
			m.send(t, r.content, partition, unanswered)
			m.acknowledge(t, r.content, r.offset)
		}
	}
}

// remove forgets a deleted topic. Snapshots that have it still refer to it.
func (m *model) remove(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.topics, name)
}

// existing returns the topics that exist now, by name.
func (m *model) existing() map[string]*topic {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.topics)
}

// propose notes that a client has asked for a value. Until confirm is called, the fact may have the
// new value or an old one.
func (m *model) propose(h history, f fact, value string) (confirm func()) {
	m.mu.Lock()
	defer m.mu.Unlock()

	if len(h[f]) == 0 {
		h[f] = []*version{{value: absent, replaced: never}}
	}
	earlier := h[f]
	h[f] = append(h[f], &version{value: value, sent: m.next(), replaced: never})

	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()

		now := m.next()
		for _, v := range earlier {
			v.replaced = min(v.replaced, now)
		}
	}
}

// set notes a change that the cluster has confirmed.
func (m *model) set(h history, f fact, value string) {
	confirm := m.propose(h, f, value)
	confirm()
}

// last returns the value that was last asked for.
func (m *model) last(h history, f fact) string {
	m.mu.Lock()
	defer m.mu.Unlock()

	versions := h[f]
	if len(versions) == 0 {
		return absent
	}
	return versions[len(versions)-1].value
}

// send notes a record before its producer sends it.
func (m *model) send(t *topic, content string, partition int32, o outcome) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t.records[content] = &record{outcome: o, partition: partition, sent: m.next()}
}

// acknowledge notes that the cluster has confirmed a record.
func (m *model) acknowledge(t *topic, content string, offset int64) {
	m.mu.Lock()
	defer m.mu.Unlock()

	r := t.records[content]
	r.outcome = acknowledged
	r.offset = offset
	r.confirmed = m.next()
}

// end returns the offset after the last acknowledged record of a partition.
func (m *model) end(t *topic, partition int32) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()

	var end int64
	for _, r := range t.records {
		if r.outcome == acknowledged && r.partition == partition {
			end = max(end, r.offset+1)
		}
	}
	return end
}

// trim notes a trim before it is sent.
func (m *model) trim(t *topic, partition int32, offset int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t.trims = append(t.trims, trim{partition, offset, m.next()})
}

// start returns the first offset of a partition that no trim had reached at a tick.
func (t *topic) start(partition int32, at tick) int64 {
	var start int64
	for _, trim := range t.trims {
		if trim.partition == partition && trim.sent <= at {
			start = max(start, trim.offset)
		}
	}
	return start
}
