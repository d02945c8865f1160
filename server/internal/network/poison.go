package network

// PoisonReleased makes the pools overwrite each buffer that they get back. A use after release then
// shows at once, and not only when another client happens to get the buffer. It is for tests, which
// set it before any listener starts.
var PoisonReleased bool

const poisonByte = 0xdb

// poison overwrites a buffer up to its capacity if PoisonReleased is set.
func poison(b []byte) {
	if !PoisonReleased {
		return
	}
	b = b[:cap(b)]
	// Copying is much faster than a loop over the bytes under the race detector.
	for n := copy(b, []byte{poisonByte}); n < len(b); n *= 2 {
		copy(b[n:], b[:n])
	}
}
