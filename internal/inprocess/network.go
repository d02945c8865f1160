package inprocess

import (
	"context"
	"net"
	"slices"
	"sync"
	"syscall"
)

// network knows the connections between brokers, and who may reach whom. Every connection is
// dialed by one of the brokers, so closing that end cuts both directions.
type network struct {
	mu    sync.Mutex
	side  map[int]int // by broker id; brokers that it lacks are on side 0
	links []link
}

// link is a connection that one broker has made to another.
type link struct {
	from, to int
	conn     *net.TCPConn // not wrapped: the transport would lose writev
}

// Split partitions the network: brokers reach only those on their own side. The ids that no side
// names are one more side. It replaces the partition before it, so without sides it heals.
func (c *Cluster) Split(sides ...[]int) {
	w := &c.network
	w.mu.Lock()
	defer w.mu.Unlock()
	w.side = map[int]int{}
	for i, ids := range sides {
		for _, id := range ids {
			w.side[id] = i + 1
		}
	}
	for _, l := range w.links {
		if w.side[l.from] != w.side[l.to] {
			l.conn.SetLinger(0) // what is not sent yet is dropped
			l.conn.Close()
		}
	}
}

// Reaches reports whether the network lets two brokers talk.
func (c *Cluster) Reaches(from, to int) bool {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	return c.network.side[from] == c.network.side[to]
}

// dial connects the node to the broker at an address. One on another side refuses, which brokers
// take as a failure at once; silence would cost every test a second.
func (n *Node) dial(ctx context.Context, address string) (net.Conn, error) {
	c := n.cluster
	to := slices.IndexFunc(c.nodes, func(other *Node) bool { return other.RPC == address }) + 1
	refused := &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	if !c.Reaches(n.ID, to) {
		return nil, refused
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	w := &c.network
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.side[n.ID] != w.side[to] { // split meanwhile
		conn.Close()
		return nil, refused
	}
	w.links = append(slices.DeleteFunc(w.links, link.closed), link{n.ID, to, conn.(*net.TCPConn)})
	return conn, nil
}

func (l link) closed() bool {
	raw, err := l.conn.SyscallConn()
	return err != nil || raw.Control(func(uintptr) {}) != nil
}
