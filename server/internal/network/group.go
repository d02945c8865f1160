package network

import (
	"sync"

	"golang.org/x/time/rate"
)

// Group is what the listeners of a broker share, so that its limits count over all of them.
type Group struct {
	arrivals      *rate.Limiter // see Listener.pace
	sendfileSlots chan struct{} // a semaphore

	mu    sync.Mutex // taken after Listener.mu
	total int
	hosts map[string]int // the number of connections by remote host

	strangers strangers // guarded by mu
}

// NewGroup returns a group without listeners. They join it through Config.Group.
func NewGroup() *Group {
	return &Group{arrivals: rate.NewLimiter(0, acceptBurst), sendfileSlots: make(chan struct{}, maxSendfileCalls), hosts: map[string]int{}}
}

// Connections returns the number of open connections of all listeners.
func (g *Group) Connections() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.total
}

// add counts a connection from host, unless limit returns a key that forbids it.
func (g *Group) add(host string, limit func(host string, total, fromHost int) (string, int)) (key string, value int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if key, value = limit(host, g.total, g.hosts[host]); key == "" {
		g.total++
		g.hosts[host]++
	}
	return key, value
}

func (g *Group) remove(host string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.total--
	if g.hosts[host]--; g.hosts[host] == 0 {
		delete(g.hosts, host)
	}
}

// Limits are those of one listener, which hold beside the limits of its group.
type Limits struct {
	// Connections is the most open connections, and ConnectionsKey the key that says so.
	Connections    int
	ConnectionsKey string
	// CreationRate is how many connections may be accepted in a second.
	CreationRate int
}

// count counts a new connection from host, or returns the key that forbids it, and its value. The
// caller holds l.mu.
func (l *Listener) count(host string) (key string, limit int) {
	if l.config.OwnLimits != nil {
		if own := l.config.OwnLimits(); len(l.mu.conns) >= own.Connections {
			return own.ConnectionsKey, own.Connections
		}
	}
	return l.group.add(host, l.config.ConnectionLimit)
}
