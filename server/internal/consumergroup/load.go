package consumergroup

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/millrace/millrace/segment"
)

// Image holds the consumer groups of a partition during a load, by group id. The last record of
// each key counts, so the order of different keys, which compaction changes, does not matter.
type Image map[string]*Stored

// Stored is what the log has of one group.
type Stored struct {
	// Changed is the time of the group's last epoch.
	Changed time.Time

	epoch, targetEpoch epochValue
	members            map[string]*storedMember
	records            recordSet
}

type storedMember struct {
	profile  *profile
	target   partitionSet
	progress progress
	records  recordSet
}

// recordSet says, with a bit for each type, which records are in the log and which of them cannot
// be decoded.
type recordSet struct{ present, corrupt uint16 }

func (s *recordSet) note(kind int16, value []byte, err error) {
	bit := uint16(1) << kind
	s.present, s.corrupt = s.present&^bit, s.corrupt&^bit
	if value != nil {
		s.present |= bit
		if err != nil {
			s.corrupt |= bit
		}
	}
}

// Apply adds a record. It reports whether the record has the key of a consumer group, and if so
// whether its value is corrupt.
func (img Image) Apply(r segment.Record) (known, corrupt bool) {
	key := kbin.Reader{Src: r.Key}
	kind := key.Int16()
	if kind != epochType && kind != targetEpochType && !ofMember(kind) {
		return false, false
	}
	id, member := key.String(), ""
	if ofMember(kind) {
		member = key.String()
	}
	if !key.Ok() {
		return false, false
	}
	g := img[id]
	if g == nil {
		g = &Stored{members: map[string]*storedMember{}}
		img[id] = g
	}
	err := g.apply(kind, member, r)
	if g.records.present == 0 && len(g.members) == 0 {
		delete(img, id)
	}
	return true, err != nil && r.Value != nil
}

// apply sets the part that a record holds. A tombstone or a corrupt value sets it to zero.
func (g *Stored) apply(kind int16, member string, r segment.Record) (err error) {
	if !ofMember(kind) {
		if kind == epochType {
			g.epoch, err = decode(r.Value, (*reader).epoch)
			g.Changed = time.UnixMilli(r.Timestamp)
		} else {
			g.targetEpoch, err = decode(r.Value, (*reader).epoch)
		}
		g.records.note(kind, r.Value, err)
		return err
	}
	m := g.members[member]
	if m == nil {
		m = &storedMember{}
		g.members[member] = m
	}
	switch kind {
	case profileType:
		m.profile, err = decode(r.Value, (*reader).profile)
	case targetType:
		m.target, err = decode(r.Value, (*reader).target)
	case progressType:
		m.progress, err = decode(r.Value, (*reader).progress)
	}
	if m.records.note(kind, r.Value, err); m.records.present == 0 {
		delete(g.members, member)
	}
	return err
}

// Restore returns a stored group. Its members keep their epochs and partitions, and their sessions
// start now. It removes a member whose records are corrupt or contradict another's, which loses
// nothing: the member joins again.
func (s *Shard) Restore(id string, stored *Stored, owner Owner) *Group {
	g := s.newGroup(id, owner)
	g.targetEpoch, g.topicsHash = max(stored.targetEpoch.epoch, firstEpoch), stored.epoch.tagged
	intact, partitions := stored.records == recordSet{present: 1<<epochType | 1<<targetEpochType}, 0
	for _, memberID := range slices.Sorted(maps.Keys(stored.members)) {
		m := g.restoreMember(memberID, stored.members[memberID])
		if m == nil {
			g.putTombstones(&member{id: memberID})
			g.flush()
			intact = false
			continue
		}
		g.targetEpoch = max(g.targetEpoch, m.epoch)
		partitions += len(m.target)
	}
	g.epoch = max(stored.epoch.epoch, g.targetEpoch)
	g.chargePartitions(partitions)
	if !intact {
		g.raiseEpoch()
		g.putTargetEpoch()
		g.flush()
	}
	return g
}

// restoreMember adds a stored member to the group, or returns nil if it cannot continue.
func (g *Group) restoreMember(id string, stored *storedMember) *member {
	if stored.profile == nil || stored.records.corrupt != 0 {
		return nil
	}
	m := &member{id: id, profile: *stored.profile, target: stored.target, progress: stored.progress}
	if g.static[m.instance] != nil || slices.ContainsFunc(slices.Concat(m.assigned, m.revoked), g.isHeld) {
		return nil
	}
	if s := m.subscription; g.subscriptions[s.key] == nil {
		var err error
		if s.pattern, err = compilePattern(s.pattern.text); err != nil {
			return nil
		}
	}
	g.insert(m)
	g.hold(m)
	g.touch(m)
	g.awaitRevocation(m)
	return m
}
