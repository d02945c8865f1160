package tags

// Planned in a partition of an AlterPartitionReassignments request says that a plan has chosen the
// brokers, and not an operator. The cluster then stays as free to move the partition as it was. The
// field is empty.
const Planned uint32 = 10_000

// Voters in a partition of a ListPartitionReassignments response names the brokers that vote in its
// group, as written by [EncodeNumbers]. The field is absent unless the partition has a leader that
// reports them.
const Voters uint32 = 10_000

// DefaultReplicas in a Metadata request asks which topics gain replicas when the cluster grows, because
// nobody has chosen their number. Those have it in the response. It is empty.
const DefaultReplicas uint32 = 10_020

// KeepReplicas in a partition of an AlterPartitionReassignments request moves nothing, and ends the topic's
// [DefaultReplicas]. It is empty, and the list of replicas is null. Other brokers would take that for a
// cancellation, so it is sent only for a topic that has DefaultReplicas.
const KeepReplicas uint32 = 10_001
