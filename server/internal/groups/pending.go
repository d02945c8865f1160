package groups

import "slices"

// An offset that is committed in a transaction is pending from when it is queued until the
// transaction's marker is durable. Of the records for one partition that are not aborted, the one
// that is last in the log wins, whichever transaction ends last:
//
//	log:   A commits 10   B commits 20   B's marker   A's marker      result: 20
//
// Compaction keeps that record too, so a load gets the same result before and after it. A shard
// sees its writes in the order of the log, as a load does, so both use pendingOffsets, and neither
// needs to compare log offsets.

// pendingOffset is an offset in an open transaction.
type pendingOffset struct {
	offsetEntry
	group         string
	target        topicPartition
	producer      int64
	producerEpoch int16
	durable       bool // its record is in the log
	superseded    bool // a later record has been committed, so this one never becomes visible
}

// pendingOffsets holds the pending offsets of a shard. The zero value is empty.
type pendingOffsets struct {
	// byGroup lists them in the order of the log, so the durable ones come first.
	byGroup map[string]map[topicPartition][]*pendingOffset
	// byProducer has the durable ones: at most one for each group and partition.
	byProducer map[int64]map[*pendingOffset]struct{}
}

// transactional returns the group's pending offsets.
func (g *group) transactional() map[topicPartition][]*pendingOffset {
	return g.s.pending.byGroup[g.id]
}

// add adds an offset whose record will follow those of all others.
func (t *pendingOffsets) add(p *pendingOffset) {
	if t.byGroup == nil {
		t.byGroup = make(map[string]map[topicPartition][]*pendingOffset)
		t.byProducer = make(map[int64]map[*pendingOffset]struct{})
	}
	if t.byGroup[p.group] == nil {
		t.byGroup[p.group] = make(map[topicPartition][]*pendingOffset)
	}
	t.byGroup[p.group][p.target] = append(t.byGroup[p.group][p.target], p)
}

// setDurable notes that an offset's record is in the log. It replaces the offset that the same
// transaction committed before.
func (t *pendingOffsets) setDurable(p *pendingOffset) {
	t.removeIf(p.group, p.target, func(o *pendingOffset) bool { return o.durable && o.producer == p.producer })
	if t.byProducer[p.producer] == nil {
		t.byProducer[p.producer] = make(map[*pendingOffset]struct{})
	}
	t.byProducer[p.producer][p], p.durable = struct{}{}, true
}

// end removes an offset whose write failed or whose transaction ended, and reports whether it is
// now the committed one.
func (t *pendingOffsets) end(p *pendingOffset, commit bool) (wins bool) {
	if wins = commit && !p.superseded; wins {
		offsets := t.byGroup[p.group][p.target]
		for _, earlier := range offsets[:slices.Index(offsets, p)] {
			earlier.superseded = true
		}
	}
	t.removeIf(p.group, p.target, func(o *pendingOffset) bool { return o == p })
	return wins
}

// supersede notes a plain commit at the end of the log. As in Kafka, the partition's offset counts
// as unstable until the markers all the same.
func (t *pendingOffsets) supersede(group string, target topicPartition) {
	for _, p := range t.byGroup[group][target] {
		p.superseded = p.durable
	}
}

// erase notes a tombstone at the end of the log.
func (t *pendingOffsets) erase(group string, target topicPartition) {
	t.removeIf(group, target, func(p *pendingOffset) bool { return p.durable })
}

// removeIf removes some of the offsets for one partition.
func (t *pendingOffsets) removeIf(group string, target topicPartition, remove func(*pendingOffset) bool) {
	targets := t.byGroup[group]
	left := slices.DeleteFunc(targets[target], func(p *pendingOffset) bool {
		if !remove(p) {
			return false
		}
		if delete(t.byProducer[p.producer], p); len(t.byProducer[p.producer]) == 0 {
			delete(t.byProducer, p.producer)
		}
		return true
	})
	if len(left) > 0 {
		targets[target] = left
	} else if delete(targets, target); len(targets) == 0 {
		delete(t.byGroup, group)
	}
}
