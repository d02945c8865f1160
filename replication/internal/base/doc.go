// Package base has no code. The packages below it are shared by all areas:
//
//	awake     Was I paused? A clock that stops while the tick of the pings is late. A peer's silence, a
//	          write that hangs, a symptom and a voter's absence are all measured by it.
//	timing    The times that depend on each other, such as the silence after which a peer is suspected.
//	          Its test says which must exceed which, and what goes wrong otherwise.
//	syncutil  Wake-up signals, polling, backoff and bounded fan-out.
package base
