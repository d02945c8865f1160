package transport

import (
	"context"
	"errors"
	"math"
	"net"
	"time"

	"github.com/millrace/millrace/replication/internal/network/rpctls"
	"github.com/millrace/millrace/replication/metadata"
)

// upgradeInterval is how often a peer whose links fell back to plaintext is tried with TLS again.
const upgradeInterval = 2 * time.Second

// secureHandshake runs both handshakes of an accepted socket, and returns the connection to use.
func (m *Mux) secureHandshake(raw net.Conn, own Identity) (net.Conn, hello, error) {
	nc, err := m.config.TLS.Accept(raw)
	if failure, ok := errors.AsType[*rpctls.Error](err); ok {
		rejectUnverified(raw, failure.Notice)
		rpctls.Linger(raw)
	}
	if err != nil {
		return nil, hello{}, err
	}
	h, err := m.serverHandshake(nc, own)
	if !hasTLS(nc) {
		nc = raw // for writev
	}
	return nc, h, err
}

func hasTLS(nc net.Conn) bool {
	_, ok := nc.(*rpctls.Conn)
	return ok
}

// rejectUnverified sends a rejection, if there is a text, that every version can read and that
// tells nothing about this node.
func rejectUnverified(nc net.Conn, text string) {
	if text != "" {
		nobody := Peer{Node: math.MaxInt32, Incarnation: 1}
		_, _ = nc.Write(hello{version: helloVersion, kind: kindResponse, refusal: RefusedTLS, peer: nobody, text: text}.append(nil))
	}
}

// dialPeer dials a connection and runs its handshakes. want is the expected node, and hurry is as
// in connect. It returns the peer's identity if that is known, even with an error. Where TLS is
// optional and fails, it dials again for plaintext.
func (m *Mux) dialPeer(ctx context.Context, address string, class Class, want metadata.NodeID, hurry <-chan struct{}) (*conn, Peer, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	c, peer, err := m.dialOnce(ctx, address, class, want, hurry, m.config.TLS.Mode() != rpctls.Off)
	failure := tlsFailure(err)
	if failure == nil || m.config.TLS.Mode() != rpctls.Optional {
		return c, peer, err
	}
	c, peer, second := m.dialOnce(ctx, address, class, want, hurry, false)
	if tlsFailure(second) != nil { // the peer requires TLS, so the first error is the one to mend
		return nil, peer, err
	}
	if second == nil {
		c.fallback = failure
	}
	return c, peer, second
}

// tlsFailure returns the part of a handshake's error that says why TLS failed, or nil.
func tlsFailure(err error) *rpctls.Error {
	if refused, ok := errors.AsType[*RefusedError](err); ok && refused.Reason == RefusedTLS && refused.cause == nil {
		return &rpctls.Error{Kind: "rejected by the peer", Text: refused.Text}
	} else if ok {
		return refused.cause
	}
	failure, _ := errors.AsType[*rpctls.Error](err)
	return failure
}

// asRefusal makes a failure of TLS a *RefusedError, if it shows that the peer runs.
func asRefusal(err error, own Identity) error {
	if failure, ok := errors.AsType[*rpctls.Error](err); ok && !failure.Unanswered {
		return &RefusedError{Reason: RefusedTLS, Text: failure.Text, Own: own, cause: failure}
	}
	return err
}

// upgradeLinks closes the links that fell back to plaintext once TLS works with their peer, as
// after a certificate was replaced. They are then dialed again.
func (m *Mux) upgradeLinks() {
	for m.config.TLS.Mode() == rpctls.Optional {
		select {
		case <-time.After(upgradeInterval):
		case <-m.ctx.Done():
			return
		}
		plain := map[string][]*conn{}
		m.mu.Lock()
		for c := range m.conns {
			if c.link != nil && !hasTLS(c.net) {
				plain[c.link.peer.address] = append(plain[c.link.peer.address], c)
			}
		}
		m.mu.Unlock()
		for address, conns := range plain {
			ctx, cancel := context.WithTimeout(m.ctx, dialTimeout)
			if trial, _, err := m.dialOnce(ctx, address, probe, conns[0].peer.Node, nil, true); err == nil {
				for _, c := range append(conns, trial) {
					c.fail(errors.New("the link is dialed again, with TLS"))
				}
			}
			cancel()
		}
	}
}

// Link is an open connection with another node, in either direction.
type Link struct {
	// Node is the peer.
	Node metadata.NodeID
	// TLS is whether both ends are verified and the connection is encrypted.
	TLS bool
	// Fallback is why TLS failed, if this node has tried it first.
	Fallback error
}

// Links lists the open connections, except those of CallAddress.
func (m *Mux) Links() (links []Link) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for c := range m.conns {
		if c.class != probe {
			links = append(links, Link{Node: c.peer.Node, TLS: hasTLS(c.net), Fallback: c.fallback})
		}
	}
	return links
}
