package process

import (
	"context"
	"crypto/rand"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"

	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/testing/stories/stage"
	"github.com/millrace/millrace/internal/testing/stories/story"
	"github.com/millrace/millrace/server/security"
)

var _ stage.Logins = (*Stage)(nil)

// logins is how clients get into the cluster.
type logins struct {
	// files is the folder of millrace security init. It is written before the first start, or else by a
	// story that secures a running cluster.
	files security.Dir
	// password is that in stage.PasswordFile.
	password string
	// port is that of the brokers' listener with a login.
	port int

	mu sync.Mutex
	// ofClients and ofDials are zero until there is a login.
	ofClients, ofDials localcluster.Login
	// plaintext has the connections that Dial has made without a login, and that are still open.
	plaintext map[*plaintextConn]bool
}

// prepareLogins writes the users' password and, for a secure story, the files of the brokers.
func (s *Stage) prepareLogins(text story.Story, hosts []string) error {
	s.logins = &logins{
		files:     security.Dir(filepath.Join(s.dir, "security")),
		password:  rand.Text(),
		port:      s.ports.Kafka,
		plaintext: map[*plaintextConn]bool{},
	}

	err := os.WriteFile(filepath.Join(s.dir, stage.PasswordFile), []byte(s.logins.password), 0o600)
	if err != nil {
		return err
	}

	if !s.isSecure {
		// This is where millrace security init --existing adds its listener.
		s.logins.port++
		return nil
	}

	// Any broker may come to run on any machine, so each certificate names all of them.
	var brokers []security.Broker
	for _, id := range nodeIDs(text) {
		brokers = append(brokers, security.Broker{ID: int32(id), Hosts: hosts})
	}
	return s.logins.files.Init(brokers...)
}

// nodeIDs returns the ids that a story names, and those that its operator may add.
func nodeIDs(text story.Story) []int {
	var ids []int
	for _, step := range text {
		ids = append(ids, step.Newcomers()...)
	}

	highest := slices.Max(append(ids, 0))
	for id := highest + 1; id <= highest+maxMachines; id++ {
		ids = append(ids, id)
	}
	return ids
}

// LogInClients implements [stage.Logins].
func (s *Stage) LogInClients(user string) error {
	login, err := s.logins.of(user)
	if err != nil {
		return err
	}

	s.logins.mu.Lock()
	defer s.logins.mu.Unlock()
	s.logins.ofClients = login
	return nil
}

// LogInDials implements [stage.Logins].
func (s *Stage) LogInDials(user string) error {
	login, err := s.logins.of(user)
	if err != nil {
		return err
	}

	s.logins.mu.Lock()
	defer s.logins.mu.Unlock()
	s.logins.ofDials = login
	for conn := range s.logins.plaintext {
		_ = conn.Conn.Close() // Its owner sees that, and dials again.
	}
	return nil
}

// of returns the login of a user.
func (l *logins) of(user string) (localcluster.Login, error) {
	config, _, err := l.files.AdminLogin()
	return localcluster.Login{TLS: config, User: user, Password: l.password}, err
}

// listenerOf returns the listener with a login of the broker that has an address.
func (l *logins) listenerOf(address string) string {
	host, _, _ := net.SplitHostPort(address) // A malformed address fails when it is dialed.
	return net.JoinHostPort(host, strconv.Itoa(l.port))
}

// apply returns a client with the present login of clients, if they have one.
func (l *logins) apply(c stage.Client) stage.Client {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ofClients.TLS == nil {
		return c
	}

	c.Login = l.ofClients
	c.Bootstrap = slices.Clone(c.Bootstrap)
	for i, address := range c.Bootstrap {
		c.Bootstrap[i] = l.listenerOf(address)
	}
	return c
}

// ofDial returns the present login of Dial.
func (l *logins) ofDial() localcluster.Login {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ofDials
}

// dial returns a connection that is ready for any request.
func (l *logins) dial(ctx context.Context, address string) (net.Conn, error) {
	login := l.ofDial()
	if login.TLS != nil {
		return login.Dial(ctx, l.listenerOf(address))
	}

	conn, err := login.Dial(ctx, address)
	if err != nil {
		return nil, err
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ofDials.TLS != nil {
		// LogInDials has come in between.
		_ = conn.Close()
	}

	noted := &plaintextConn{Conn: conn, logins: l}
	l.plaintext[noted] = true
	return noted, nil
}

// A plaintextConn is a connection that LogInDials closes.
type plaintextConn struct {
	net.Conn
	logins *logins
}

// Close implements net.Conn.
func (c *plaintextConn) Close() error {
	c.logins.mu.Lock()
	delete(c.logins.plaintext, c)
	c.logins.mu.Unlock()

	return c.Conn.Close()
}
