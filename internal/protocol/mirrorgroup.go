package protocol

// MirrorGroupPrefix and a target's cluster ID make the group in which a mirror has its position on the source.
const MirrorGroupPrefix = "millrace-mirror."
