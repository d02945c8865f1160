package rules

// NeededInSync returns how many in-sync replicas keep a partition from being under-replicated.
// replicas includes those that a move is adding and removing. During a move the result is the old
// count, or the new one if it is lower: new replicas that are still copying are not missing.
func NeededInSync(replicas, adding, removing int) int { return replicas - max(adding, removing) }

// UnderReplicated reports whether fewer replicas are in sync than NeededInSync asks for.
func UnderReplicated[Node ~int32](inSync []Node, needed int) bool { return len(inSync) < needed }
