package protocol

import "math"

// ImportSourceKey marks a topic as a copy. Its value is CLUSTER-ID/TOPIC-ID of the original. While a
// topic has it, only imports write to the topic. It is set at creation, and deleted to promote.
const ImportSourceKey = "millrace.import.source"

// InertProducerID is the producer of the commit markers with which an import fills offsets that have
// no record. No broker hands it out, so such a marker ends no transaction.
const InertProducerID int64 = math.MaxInt64

// RaisedProducerIDs is the lowest id that a cluster hands out once it has had a copy.
const RaisedProducerIDs int64 = 1 << 40
