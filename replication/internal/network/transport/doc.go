// Package transport has the connections between the nodes of a cluster. A [Mux] connects one node to
// all others, runs calls between them, and tells whether a peer is silent. It knows the number of each
// [Method], and nothing of what a call means. Raft's messages are in package raftadapter/raftgroup.
//
// # Usage
//
// Error handling is left out. Once for each node:
//
//	mux := transport.New(transport.Config{Listener: listener, Identity: identity})
//	mux.Handle(method, handler)
//	mux.SetAddress(peer, address)
//	mux.Start()
//	reply, err := mux.Call(ctx, peer, transport.Control, method, body)
//
// The caller must:
//
//   - Never modify a buffer that it passed to Call or Reply. It is sent without a copy, perhaps
//     after Call has returned because its context ended. An incoming body belongs to the handler or
//     caller.
//   - Reply to each request exactly once, and return from a handler soon after its context ends.
//   - Close the Mux at the end.
//   - Require TLS (Config.TLS), or keep the port on a private network. The handshake detects
//     misconfiguration, but does not authenticate.
//
// # The mux
//
// The mux dials one connection per Class to each peer, so that entries and segment files never
// delay a vote:
//
//	node 1                                                    node 2
//	 Call ──> outbox ──> writer ── control ──> reader ──> Handler, a goroutine each
//	   <── response <─── reader <── control ── writer <── outbox <── Reply
//	 Call ──> ...                  bulk, seed: the same
//	 Handler <── ...               and node 2's own three, for its calls
//
// Requests go out on the connections that a node dialed itself, and responses return on the same
// connection under the call's ID. The control connection to every address given to SetAddress is
// dialed at once and kept up; Up and WatchPeers report its state. The others are dialed by the
// first call. CallAddress dials a connection for a single call, for bootstrapping and joining, when
// node IDs are not known yet.
//
// The mux guarantees:
//
//   - Nothing is read into memory before the peer has identified itself. A connection in its
//     handshake costs 512 bytes and a goroutine for at most 5 s, and there are at most 128 of them.
//     The handshake of TLS counts toward both, and may take 64 KiB.
//   - No byte that was corrupted in transit is acted on. The head and the body of each frame have a
//     CRC32C, and the first bad frame closes the connection.
//   - Memory is bounded for each peer, according to how much is known about it. Lengths are checked
//     before anything is allocated, and bodies are allocated as they arrive. Each connection bounds
//     the bytes of requests being handled (then its reader waits) and the bytes queued for sending
//     (then Call waits). A peer that does not read its responses is disconnected, and one that does
//     not read its pongs costs one frame. Unknown peers cannot use up the connections or the memory
//     of members.
//   - A peer that does not read or respond delays no other peer. Every connection has its own
//     reader and writer, and a reader never waits for a handler, only for memory: its own
//     connection's and, for large bodies, its class's.
//   - Every call ends: with its response, its context, its connection, or the mux. Each side of a
//     control connection sends something every 100 ms, and 3 s of silence closes all connections
//     with that peer. While a peer is down, calls fail at once.
//   - A request is delivered at most once. After ErrConnectionLost, or when the context ends, the
//     outcome is unknown, and the mux does not retry. One caller's requests on one class arrive in
//     order, but their handlers run concurrently.
//   - Close joins every goroutine.
//
// The handshake admits a node of the same cluster, or of no cluster yet. It rejects a second node
// with our own ID, and an incarnation that the metadata has replaced (SetIncarnation). Incarnations
// are random, so an unknown one may be a new disk that wants to join; the metadata decides whether
// it may.
//
// Lock order: Mux.mu (addresses, connections, handlers) may be held while a connection's own lock
// is taken, never the other way around. No lock is held during I/O, a handler, or Config.Identity.
package transport
