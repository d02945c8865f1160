package client

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
)

// otherPort is the error of an address at which a broker serves something else than clients.
type otherPort string

const (
	rpcPort  otherPort = "this is a broker's RPC port, which is for other brokers"
	httpPort otherPort = "this port speaks HTTP, not the Kafka protocol"

	hintOtherPort = "use the broker's Kafka port: 9092 by default, and kafka= in its ready line"

	// identifyAfter is how long Open waits before it asks what is behind its addresses.
	identifyAfter = 500 * time.Millisecond
)

func (p otherPort) Error() string { return string(p) }

// portByGreeting tells a port by the first four bytes that it has sent, or returns "".
func portByGreeting(first []byte) otherPort {
	return map[string]otherPort{"MILL": rpcPort, "HTTP": httpPort}[string(first)]
}

// portByError tells a port by the error of a connection to it, or returns "".
func portByError(err error) otherPort {
	if known, ok := errors.AsType[otherPort](err); ok {
		return known
	}
	if header, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return portByGreeting(header.RecordHeader[:4])
	}
	switch text := err.Error(); { // franz-go takes the greeting for the size of a response
	case strings.Contains(text, "response size 1296649292 "):
		return rpcPort
	case strings.Contains(text, "response size 1213486160 "):
		return httpPort
	}
	return ""
}

// portOfSeeds returns what is behind the addresses of Open if none is a Kafka port, or "". A client
// with TLS has to ask: the RPC port only rejects its certificate, and HTTPS waits for a line's end.
func (c *Client) portOfSeeds(ctx context.Context) (port otherPort) {
	if c.config.tls == nil || c.config.connections.opened.Load() {
		return ""
	}
	for _, address := range c.config.addresses {
		if port = c.portAt(ctx, address); port == "" {
			break
		}
	}
	return port
}

// portAt sends nothing that a Kafka port would take amiss.
func (c *Client) portAt(ctx context.Context, address string) otherPort {
	config := c.config.tls.Clone()
	config.NextProtos = append([]string{protocol.RPCProtocol, "http/1.1"}, config.NextProtos...)
	conn, err := c.dialer.tls.Dial(ctx, "tcp", address, config)
	if err != nil {
		return ""
	}
	defer conn.NetConn().Close()
	if conn.ConnectionState().NegotiatedProtocol == protocol.RPCProtocol {
		return rpcPort
	}
	defer context.AfterFunc(ctx, func() { conn.SetDeadline(time.Now()) })()
	const correlationID = '\n' // it ends the first line for a server of HTTP
	request := kmsg.NewRequestFormatter(kmsg.FormatterClientID(c.config.clientID)).AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), correlationID)
	first := make([]byte, 4)
	if _, err := conn.Write(request); err != nil {
		return ""
	}
	if _, err := io.ReadFull(conn, first); err != nil {
		return ""
	}
	return portByGreeting(first)
}
