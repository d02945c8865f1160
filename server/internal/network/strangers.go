package network

import "slices"

// maxStrangers bounds the strangers of a group.
const maxStrangers = 1024

// strangers are the connections that have yet to complete a TLS handshake or a login. They count
// toward every limit on connections, but give way to a new connection, so they cannot use one up.
// The host with the most loses its oldest, so a flood closes its own connections first.
type strangers struct {
	byHost map[string][]*conn // oldest first
	count  int
}

// beginsAsStranger reports whether the listener's connections have a handshake or a login.
func (l *Listener) beginsAsStranger() bool { return l.config.TLS != nil || l.config.SASL != nil }

func (g *Group) addStranger(c *conn, host string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.strangers.byHost == nil {
		g.strangers.byHost = map[string][]*conn{}
	}
	g.strangers.byHost[host] = append(g.strangers.byHost[host], c)
	g.strangers.count++
}

// removeStranger does nothing if c is none.
func (g *Group) removeStranger(c *conn, host string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.strangers.remove(c, host)
}

func (s *strangers) remove(c *conn, host string) {
	if i := slices.Index(s.byHost[host], c); i >= 0 {
		s.count--
		if s.byHost[host] = slices.Delete(s.byHost[host], i, i+1); len(s.byHost[host]) == 0 {
			delete(s.byHost, host)
		}
	}
}

func (g *Group) hasStrangers() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.strangers.count > 0
}

// trust ends a connection's time as a stranger.
func (c *conn) trust() { c.listener.group.removeStranger(c, c.session.Host()) }

// makeRoom closes strangers while a limit has no room for a new connection from host.
func (l *Listener) makeRoom(host string) {
	for l.group.hasStrangers() {
		victim := l.takeVictim(host)
		if victim == nil {
			return
		}
		victim.abort(ErrEvicted)
		victim.listener.forget(victim, victim.session.Host())
	}
}

// takeVictim removes and returns the stranger to close, or nil if that is not needed or of no use.
func (l *Listener) takeVictim(host string) *conn {
	var only *Listener // set if a stranger of another listener would not make room
	if l.config.OwnLimits != nil && l.Connections() >= l.config.OwnLimits().Connections {
		only = l
	}
	g, descriptors := l.group, MaxConnections(l.config.FileLimit())
	g.mu.Lock()
	defer g.mu.Unlock()
	ofHost, _ := l.config.ConnectionLimit(host, 0, g.hosts[host])
	ofAll, _ := l.config.ConnectionLimit(host, g.total, g.hosts[host])
	full := only != nil || ofAll != "" || g.total >= descriptors || l.beginsAsStranger() && g.strangers.count >= maxStrangers
	if !full || ofHost != "" { // a host at its own limit is rejected, and must not close others
		return nil
	}
	var victim *conn
	victimHost, most := "", 0
	for other, conns := range g.strangers.byHost {
		n := len(conns)
		if other == host { // with the new one
			n++
		}
		i := slices.IndexFunc(conns, func(c *conn) bool { return only == nil || c.listener == only })
		if i >= 0 && (n > most || n == most && conns[i].opened.Before(victim.opened)) {
			victim, victimHost, most = conns[i], other, n
		}
	}
	g.strangers.remove(victim, victimHost)
	return victim
}
