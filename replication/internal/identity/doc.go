// Package identity has no code. The packages below it make sure that a broker is who it was, and
// remembers what it has promised (docs/internals/identity.md):
//
//	claim    whether this process may be this broker, and which other processes are kept out
//	datadir  the layout, the lock and the identity of the data directory
//
// datadir rejects a directory that is locked or is another node's, before any peer is asked. In each
// handshake the transport refuses a second process, and a peer whose history disagrees (package
// network/history). claim decides what follows: a start runs, waits or joins as a new incarnation, and a
// running broker reports or stops. Only the metadata's leader lets a new disk take over a node id (package
// metagroup).
package identity
