package network

import "net"

// A broker that waits for its cluster has nothing to tell clients. If it accepted them they would
// wait with it, and those that got metadata naming only this broker would forget the other brokers.
// So it only reserves its address. A connection is refused at once, which makes every client
// library try the next broker, and every load balancer leave this one out.

// opener is a listener that refuses connections until Open.
type opener interface {
	net.Listener
	Open() error
}
