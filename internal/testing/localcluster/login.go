package localcluster

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/millrace/millrace/server/security"
)

// Login is how a client that does without the SDK gets into a cluster. The zero value is for a
// plaintext cluster, so callers need not tell the two apart.
type Login struct {
	TLS            *tls.Config
	User, Password string
}

// Admin returns the login of the superuser.
func (c *Cluster) Admin() Login {
	if !c.Secure() {
		return Login{}
	}
	return Login{TLS: c.tls, User: security.Admin, Password: c.password}
}

// AddUser creates a user whom ACLs allow everything on all topics, groups and transactional ids.
// The authorizer checks its requests, as it does not those of the superuser. On a plaintext cluster
// AddUser does nothing.
func (c *Cluster) AddUser(ctx context.Context, name string) (Login, error) {
	if !c.Secure() {
		return Login{}, nil
	}
	client, err := kgo.NewClient(c.Admin().Options(kgo.SeedBrokers(c.Addrs()...))...)
	if err != nil {
		return Login{}, fmt.Errorf("open client: %w", err)
	}
	defer client.Close()
	admin, login := kadm.NewClient(client), Login{TLS: c.tls, User: name, Password: rand.Text()}
	users, err := admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: name, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: login.Password}})
	if err = errors.Join(err, users.Error()); err != nil {
		return Login{}, fmt.Errorf("create user %s: %w", name, err)
	}
	acls, err := admin.CreateACLs(ctx, kadm.NewACLs().Allow("User:"+name).Topics("*").Groups("*").TransactionalIDs("*").
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll))
	for _, acl := range acls {
		err = errors.Join(err, acl.Err)
	}
	if err != nil {
		return Login{}, fmt.Errorf("create the ACLs of %s: %w", name, err)
	}
	return login, nil
}

// Options returns opts, and those with which franz-go logs in by SCRAM.
func (l Login) Options(opts ...kgo.Opt) []kgo.Opt {
	if l.TLS == nil {
		return opts
	}

	mechanism := scram.Auth{User: l.User, Pass: l.Password}.AsSha256Mechanism()
	return append([]kgo.Opt{kgo.DialTLSConfig(l.TLS), kgo.SASL(mechanism)}, opts...)
}

// Encrypt puts TLS on a connection to address. The handshake is part of the first read or write.
func (l Login) Encrypt(conn net.Conn, address string) net.Conn {
	if l.TLS == nil {
		return conn
	}
	config := l.TLS.Clone()
	config.ServerName, _, _ = net.SplitHostPort(address) // the handshake rejects an empty name
	return abruptConn{tls.Client(conn, config)}
}

// abruptConn closes at once. The Close of tls.Conn waits up to 5 s for a broker that does not read.
type abruptConn struct{ *tls.Conn }

func (c abruptConn) Close() error { return c.NetConn().Close() }

// Dial returns a connection that is ready for any request.
func (l Login) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return l.Over(ctx, conn, address)
}

// Over logs in on a new TCP connection to address, and closes it if that fails. It uses PLAIN, which
// costs little when thousands connect.
func (l Login) Over(ctx context.Context, conn net.Conn, address string) (net.Conn, error) {
	if l.TLS == nil {
		return conn, nil
	}
	conn = l.Encrypt(conn, address)
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })
	handshake, authenticated := &kmsg.SASLHandshakeResponse{Version: 1}, &kmsg.SASLAuthenticateResponse{Version: 1}
	err := exchange(conn, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"}, handshake)
	if err = errors.Join(err, kerr.ErrorForCode(handshake.ErrorCode)); err == nil {
		err = exchange(conn, &kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: []byte("\x00" + l.User + "\x00" + l.Password)}, authenticated)
		err = errors.Join(err, kerr.ErrorForCode(authenticated.ErrorCode))
	}
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("log in at %s: %w", address, err)
	}
	return conn, nil
}

// exchange sends a request of a version without tagged fields, and reads its short response.
func exchange(conn net.Conn, req kmsg.Request, resp kmsg.Response) error {
	const correlationBytes, maxBytes = 4, 4096
	if _, err := conn.Write(new(kmsg.RequestFormatter).AppendRequest(nil, req, 0)); err != nil {
		return err
	}
	var size uint32
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return err
	}
	if size < correlationBytes || size > maxBytes {
		return fmt.Errorf("a response of %d bytes", size)
	}
	frame := make([]byte, size)
	if _, err := io.ReadFull(conn, frame); err != nil {
		return err
	}
	return resp.ReadFrom(frame[correlationBytes:])
}

// Get returns a page of a broker's HTTP address, such as /metrics. It uses no proxy.
func (l Login) Get(ctx context.Context, address, path string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+path, nil)
	if err != nil {
		return nil, err
	}
	if l.TLS != nil {
		request.URL.Scheme = "https"
		request.SetBasicAuth(l.User, l.Password)
	}
	response, err := (&http.Transport{DisableKeepAlives: true, TLSClientConfig: l.TLS.Clone()}).RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %.200s", request.URL, response.Status, page)
	}
	return page, err
}
