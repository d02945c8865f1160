package metadata

import (
	"encoding/binary"
	"math"

	"github.com/millrace/millrace/internal/protocol"
)

// ProducerIDBlock is how many producer ids a broker asks for at once, as in
// Kafka.
const ProducerIDBlock = 1000

// AllocateProducerIDs gives a broker a block of producer ids that no other broker gets. Ids that a
// broker has not used when it stops are skipped, never reused.
//
//	i32 node | i32 count
type AllocateProducerIDs struct {
	// Node is the broker that will hand the ids out.
	Node NodeID
	// Count is the size of the block, 1 to 1,000,000; usually ProducerIDBlock.
	Count int32
}

func (*AllocateProducerIDs) number() number { return numberAllocateProducerIDs }

func (a *AllocateProducerIDs) fields(c *coder) {
	code32(c, &a.Node)
	code32(c, &a.Count)
}

func (a *AllocateProducerIDs) apply(d *draft) Result {
	if a.Count < 1 || a.Count > 1_000_000 {
		return reject(Malformed, "a block of %d producer ids", a.Count)
	}
	if d.nextProducerID > math.MaxInt64-int64(a.Count) {
		return reject(Malformed, "producer ids are used up")
	}
	first := d.nextProducerID
	d.nextProducerID += int64(a.Count)
	return Result{FirstID: first, Count: a.Count}
}

// raiseProducerIDs moves the ids far from those of other clusters when the first copy is created. A
// producer that survives the move keeps its id, and the records of a second producer with that id
// would pass for duplicates. The ids stay below 2^53, which JSON holds exactly.
func (d *draft) raiseProducerIDs(t *Topic) {
	if t.Configs[protocol.ImportSourceKey] != "" && d.TargetLevel() >= importLevel && d.nextProducerID < protocol.RaisedProducerIDs {
		d.nextProducerID = protocol.RaisedProducerIDs | int64(binary.BigEndian.Uint64(t.ID[8:])%(1<<52))
	}
}
