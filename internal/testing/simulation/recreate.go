package simulation

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// recreatedTopic is repeatedly deleted and created again, with one record or many, while nodes that
// hold its previous instance are down.
const recreatedTopic = "passing"

// checkTimeout is how long recreatedTopic may lack a readable leader before its check is postponed.
const checkTimeout = 10 * time.Second

// topicInstance is one recreatedTopic from its creation to its deletion. It is never trimmed.
type topicInstance struct {
	topic *metadata.Topic
	sent  map[string]bool  // every value that was proposed to it
	acked map[int64]string // by offset
	// isErased says that an order may have its first record.
	isErased bool
}

// recreate deletes recreatedTopic, if it exists, and creates it again, possibly while a node is
// down.
func (m *nemesis) recreate() error {
	away := m.victim()
	if m.rng.IntN(3) > 0 {
		m.end(away)
	}
	if !m.deleteRecreated() {
		return away.start()
	}
	if m.rng.IntN(2) == 0 {
		m.sleep(1, 1000)
	}
	m.instances++
	t, err := m.create(recreatedTopic, 1, nil, m.rng.Uint64)
	m.trace.add("%s is made, for the %d. time: %v", recreatedTopic, m.instances, err)
	if err != nil {
		return away.start() // the creation timed out; if it took effect, the next step deletes it
	}
	m.recreated = &topicInstance{topic: t, sent: map[string]bool{}, acked: map[int64]string{}}
	for i := range 1 + m.rng.IntN(30) {
		m.writeRecreated(fmt.Sprintf("life %d, record %d", m.instances, i))
	}
	return away.start()
}

// deleteRecreated deletes recreatedTopic, and reports whether it is gone. An instance without a
// leader stays and is checked later, because deleting it would destroy the evidence of a loss.
func (m *nemesis) deleteRecreated() bool {
	if !m.recreated.checked(m.cluster, checkTimeout) {
		m.trace.add("%s stays: nobody leads it", recreatedTopic)
		return false
	}
	if m.recreated != nil {
		m.eraseRecreated()
	}
	return m.change(func(v *metadata.View) metadata.Command {
		t, ok := v.TopicNamed(recreatedTopic)
		if !ok {
			return nil
		}
		m.trace.add("%s is to be deleted", recreatedTopic)
		m.recreated = nil
		return &metadata.DeleteTopic{ID: t.ID}
	})
}

// writeRecreated proposes a record to the leader, once.
func (m *nemesis) writeRecreated(value string) {
	for limit := time.Now().Add(time.Second); time.Now().Before(limit); time.Sleep(10 * time.Millisecond) {
		for _, n := range m.nodes {
			r, _ := n.replicaOf(m.recreated.topic.ID, 0)
			if r == nil || !r.Leadership().Leader {
				continue
			}
			m.recreated.sent[value] = true
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			batch := segment.Build([]segment.Record{{Value: []byte(value)}}, segment.BuildOptions{})
			if result, err := await(ctx, r.Propose(ctx, batch, replication.Guard{})); err == nil {
				m.recreated.acknowledged(m.cluster, int64(result.Base), value)
			}
			return
		}
	}
}

// acknowledged records a record's offset. If an offset is acknowledged twice, the first record was
// lost.
func (l *topicInstance) acknowledged(c *cluster, offset int64, value string) {
	if first, taken := l.acked[offset]; taken {
		c.faults.Add(durability.NL, "%s: %q was acknowledged at offset %d, and then %q", recreatedTopic, first, offset, value)
		return
	}
	l.acked[offset] = value
}

// checked repeats check until it has read from a leader. It returns false on a timeout.
func (l *topicInstance) checked(c *cluster, patience time.Duration) bool {
	for limit := time.Now().Add(patience); !l.check(c); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(limit) {
			return false
		}
	}
	return true
}

// check reads the topic from every node, and compares it with what was written to this instance. It
// reports whether one of the nodes was the leader.
func (l *topicInstance) check(c *cluster) (led bool) {
	if l == nil {
		return true
	}
	for _, n := range c.nodes {
		r, p := n.replicaOf(l.topic.ID, 0)
		if r == nil {
			continue
		}
		role, end := r.Leadership(), r.Log().HighWatermark()
		if l.shown(c, n, r, end) && role.Ready && confirmed(r, role, maxPatience) && !p.dead.Load() {
			led = true
			for offset, value := range l.acked {
				if offset >= int64(end) {
					c.faults.Add(durability.NL, "%s: %q was acknowledged at offset %d; %s leads, and ends at %d", recreatedTopic, value, offset, n, end)
				}
			}
		}
	}
	return led
}

// shown checks what a node serves up to an offset. It returns false if the read failed.
func (l *topicInstance) shown(c *cluster, n *node, r *replication.Partition, end segment.Offset) bool {
	from := r.Log().StartOffset()
	if from > 0 {
		c.faults.Add(durability.NL, "%s: %s begins at offset %d, and nobody trimmed it", recreatedTopic, n, from)
	}
	for from < end {
		records, next, err := readSome(r, from, end)
		if err != nil || next <= from {
			return false
		}
		if len(records) < int(next-from) && !l.isErased {
			c.faults.Add(durability.ER, "%s: %s lacks a record below offset %d, and only an earlier topic of that name was erased", recreatedTopic, n, next)
		}
		for _, record := range records {
			value, at := string(record.Value), int64(record.Offset)
			if acked, ok := l.acked[at]; !l.sent[value] || ok && acked != value {
				c.faults.Add(durability.OI, "%s: %s has %q at offset %d, where %q was acknowledged", recreatedTopic, n, value, at, acked)
			}
		}
		from = next
	}
	return true
}

// lastRecreated checks recreatedTopic when all faults are over.
func (s *simulation) lastRecreated(l *topicInstance) error {
	if !l.checked(s.cluster, recovery) {
		s.faults.Add(durability.LV, "%s has no ready leader after the last power cut", recreatedTopic)
		return errors.New("nobody leads " + recreatedTopic)
	}
	return nil
}
