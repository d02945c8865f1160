// Package network serves Kafka client connections: it accepts them, reads and decodes their
// requests within the broker's memory budgets, and writes the responses in order. It does not know
// what any request means.
//
// Its main object is the [Listener], which passes requests to a [Handler]:
//
//	socket, err := network.Reserve("tcp", address)
//	listener := network.NewListener(socket, network.Config{Name: "PLAINTEXT", Handler: handler, ...})
//	err = listener.Start()
//	...
//	listener.Drain(grace) // or Kill, then Wait
//
// The caller must end a listener with Drain or Kill even if it never started it. Its handler must
// return soon after the context of a request ends, because Drain and Wait wait for it.
//
// # A request's path
//
//	socket ──► reader ───────────────────► calls ───► writer ──────────────────► socket
//	           checks the length,          (bounded   takes one call at a time:
//	           reserves memory, decodes,    queue)    Pending.Respond,
//	           SessionHandler.Begin                   Pending.Done, write
//
// Each connection has two goroutines. The reader checks a frame's length before it allocates
// anything, reserves memory (package admission), and decodes the frame (package wire). The writer
// asks for one response after the other, so responses keep the order of requests. A [Pipelined]
// request starts its work in Begin, on the reader, while earlier ones still wait for the disk.
//
// On a listener with [TLS], the connection's goroutine runs the handshake before it starts the two.
// The reader then reads through TLS, and the writer encrypts into a buffer and sends that. Deadlines
// and Close always go to the socket itself.
//
// On a listener with SASL the reader first serves the login, one small request at a time and outside
// the memory budgets. Until then, or until its TLS handshake has ended, a connection is a stranger:
// it has Config.SetupTimeout, and gives way to new connections when a limit is reached.
//
// # Rules
//
// No length or count from the network is trusted. Frames are allocated as their bytes arrive, and
// only APIs whose [Route] says so may have large ones. What a client sends can end its own
// connection but never the broker: a panic in a handler is recovered and closes that connection.
//
// Ranges of segment files are sent as they are, by sendfile where the system has it. The file must
// never change afterwards, because the socket still refers to its pages when sendfile has returned.
package network
