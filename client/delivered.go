package client

import (
	"slices"
	"unsafe"
	"weak"
)

// recordPosition is where a record was read.
type recordPosition struct {
	topicPartition
	leaderEpoch int32
	offset      int64
	revoked     bool // the partition has left the member since
}

func positionOf(r *Record) recordPosition {
	return recordPosition{topicPartition{r.Topic, r.Partition}, r.LeaderEpoch, r.Offset, false}
}

// record returns a record that has only this position, which is what franz-go commits.
func (p recordPosition) record() Record {
	return Record{Topic: p.topic, Partition: p.partition, LeaderEpoch: p.leaderEpoch, Offset: p.offset}
}

// deliveries remembers where each record that a group member handed out was read. The program may
// overwrite every field of such a record, by hand or by producing it, and commit it much later. So
// a record is recognized by its address, and forgotten when the garbage collector has freed it.
//
// The records of one poll lie in one array, because a weak pointer for each record would cost more
// than reading it.
type deliveries struct {
	polls   []delivery // oldest first
	pruneAt int        // the length of polls at which freed ones are removed
}

type delivery struct {
	first     weak.Pointer[Record]
	address   uintptr // of first, while that is not freed
	positions []recordPosition
}

// add replaces the records by copies that find recognizes.
func (d *deliveries) add(records []*Record) {
	if len(records) == 0 {
		return
	}
	copies, positions := make([]Record, len(records)), make([]recordPosition, len(records))
	for i, r := range records {
		copies[i], positions[i] = *r, positionOf(r)
		records[i] = &copies[i]
	}
	if len(d.polls) >= d.pruneAt {
		d.polls = slices.DeleteFunc(d.polls, func(p delivery) bool { return p.first.Value() == nil })
		d.pruneAt = 2*len(d.polls) + 16
	}
	d.polls = append(d.polls, delivery{weak.Make(records[0]), uintptr(unsafe.Pointer(records[0])), positions})
}

// revoke notes that these partitions have left the member.
func (d *deliveries) revoke(gone map[string][]int32) {
	for _, poll := range d.polls {
		for i := range poll.positions {
			if at := &poll.positions[i]; slices.Contains(gone[at.topic], at.partition) {
				at.revoked = true
			}
		}
	}
}

// find returns where the record was read, or false if add never saw it.
func (d *deliveries) find(r *Record) (recordPosition, bool) {
	address := uintptr(unsafe.Pointer(r))
	for _, poll := range slices.Backward(d.polls) {
		// An address below the array wraps around to an index beyond it.
		i := (address - poll.address) / unsafe.Sizeof(*r)
		if i < uintptr(len(poll.positions)) && poll.first.Value() != nil {
			return poll.positions[i], true
		}
	}
	return recordPosition{}, false
}
