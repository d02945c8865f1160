package groups

// Kafka responds once for each time that a request names a group or a partition. Without a bound,
// a few bytes could so ask for a large group again and again.
const (
	// repeatBytes is how much of one response may repeat other parts of it.
	repeatBytes = 1 << 20
	// entryBytes is what a group, topic, partition or member counts as, beside its strings.
	entryBytes = 64
)

// repeats is how many bytes of a response repeat others.
type repeats int

// allow reports whether the response may repeat an entry of a size, and counts it if so.
func (r *repeats) allow(size int) bool {
	if int(*r)+size > repeatBytes {
		return false
	}
	*r += repeats(size)
	return true
}
