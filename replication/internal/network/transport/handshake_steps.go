package transport

import (
	"fmt"
	"net"

	"github.com/millrace/millrace/replication/internal/network/history"
	"github.com/millrace/millrace/replication/internal/network/rpctls"
	"github.com/millrace/millrace/replication/metadata"
)

// clientHandshake runs the handshake on a connection that we dialed. want is the expected node, or
// anyNode. It returns the peer's response if that names the peer, even with an error.
func (m *Mux) clientHandshake(nc net.Conn, class Class, own Identity, want metadata.NodeID) (hello, error) {
	msg := hello{version: helloVersion, kind: kindHello, class: class, peer: own, instance: m.instance, text: m.expectationText(class, want)}
	if _, err := nc.Write(msg.append(nil)); err != nil {
		return hello{}, fmt.Errorf("send hello: %w", err)
	}

	answer, err := readHello(nc, kindResponse)
	if err != nil {
		return hello{}, fmt.Errorf("read the answer to hello: %w", err)
	}
	if answer.refusal == RefusedTLS {
		return hello{}, &RefusedError{Reason: RefusedTLS, Text: answer.text, Own: own, ByPeer: true}
	}
	if err := rpctls.CheckNode(nc, answer.peer.Node); err != nil && answer.version == helloVersion {
		msg.kind, msg.refusal = kindConfirm, RefusedTLS
		msg.text = err.Error()
		_, _ = nc.Write(msg.append(nil)) // the connection is closed either way
		return hello{}, err
	}
	m.noteOtherCluster(nc, own, answer)
	if answer.refusal != 0 {
		return answer, m.refusedByPeer(nc, own, answer)
	}

	refusal, text := m.checkPeer(own, answer)
	if refusal == 0 && want != anyNode && answer.peer.Node != want {
		refusal = RefusedNode
		text = fmt.Sprintf("node %d was expected at this address, node %d answered", want, answer.peer.Node)
	}

	// The report goes with a refusal for it too, so that the peer can see the reason for itself.
	var report []byte
	if refusal == 0 && msg.text != "" && answer.text == reportFollows {
		ownReport := m.historyKeeper().Report()
		report = appendReport(nil, ownReport)
		refusal, text, err = m.compareHistories(nc, answer.peer, ownReport)
		if err != nil {
			return answer, err
		}
	}

	msg.kind, msg.refusal, msg.text = kindConfirm, refusal, text
	if _, err := nc.Write(append(msg.append(nil), report...)); err != nil {
		return answer, fmt.Errorf("send verdict: %w", err)
	}
	if refusal != 0 {
		return answer, m.refused(nc, own, answer.peer, refusal, text)
	}
	return answer, nil
}

// serverHandshake runs the handshake on an accepted connection. It returns the peer's hello if that
// has arrived, even with an error.
func (m *Mux) serverHandshake(nc net.Conn, own Identity) (hello, error) {
	h, err := readHello(nc, kindHello)
	if err != nil {
		return hello{}, fmt.Errorf("read hello: %w", err)
	}
	if err := rpctls.CheckNode(nc, h.peer.Node); err != nil && h.version == helloVersion {
		rejectUnverified(nc, err.Error())
		return h, err
	}
	m.noteOtherCluster(nc, own, h)

	refusal, text := m.checkPeer(own, h)
	answer := hello{version: helloVersion, kind: kindResponse, class: h.class, refusal: refusal, peer: own, instance: m.instance, text: text}
	response := answer.append(nil)

	var report *history.Report
	if refusal == 0 && m.comparesWith(own, h) {
		report = new(m.historyKeeper().Report())
		answer.text = reportFollows
		response = appendReport(answer.append(nil), *report)
	}

	if _, err := nc.Write(response); err != nil {
		return h, fmt.Errorf("answer hello: %w", err)
	}
	if refusal != 0 {
		return h, m.refused(nc, own, h.peer, refusal, text)
	}
	return h, m.readVerdict(nc, own, h, report)
}

// readVerdict ends the handshake of an accepted hello. report is the one that this node has sent
// with its response, or nil.
func (m *Mux) readVerdict(nc net.Conn, own Identity, h hello, report *history.Report) error {
	verdict, err := readHello(nc, kindConfirm)
	if err != nil {
		return fmt.Errorf("read verdict: %w", err)
	}

	if report != nil && (verdict.refusal == 0 || verdict.refusal == RefusedHistory) {
		refusal, text, err := m.compareHistories(nc, h.peer, *report)
		if err != nil {
			return err
		}
		if refusal != 0 {
			return m.refused(nc, own, h.peer, refusal, text)
		}
	}

	if verdict.refusal != 0 {
		h.refusal, h.text = verdict.refusal, verdict.text
		return m.refusedByPeer(nc, own, h)
	}
	if verdict.peer != h.peer || verdict.class != h.class {
		return badFrame("verdict of another identity than the hello")
	}
	return nil
}

// refused returns the error of a handshake in which this node has refused a peer.
func (m *Mux) refused(nc net.Conn, own Identity, peer Peer, refusal Refusal, text string) error {
	if refusal == RefusedRunning {
		m.tellKeeper(nc, peer, history.Meeting{Kind: history.SecondProcess})
	}
	return &RefusedError{Reason: refusal, Text: text, Peer: peer, Own: own}
}

// refusedByPeer returns the error of a handshake in which the peer has sent a refusal.
func (m *Mux) refusedByPeer(nc net.Conn, own Identity, h hello) error {
	switch h.refusal {
	case RefusedRunning:
		m.noteRefusedAsSecond(h.instance)
	case RefusedSecond:
		m.tellKeeper(nc, h.peer, history.Meeting{Kind: history.SecondProcess})
	}
	return &RefusedError{Reason: h.refusal, Text: h.text, Peer: h.peer, Own: own, ByPeer: true}
}
