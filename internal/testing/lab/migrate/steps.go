package migrate

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/server/security"
)

// The users: the first gets its ACLs from acl suggest, and the second by hand.
const appUser, txnUser = "app", "txn"

// steps are those of the manual. next is a part of what security status must name after each.
var steps = []struct {
	title string
	play  func(*migration, context.Context) error
	next  string
}{
	{"0. A plaintext cluster", (*migration).begin, "security init --existing"},
	{"1. Give the brokers certificates", (*migration).giveCertificates, "security enforce rpc"},
	{"2. Require TLS between brokers", (*migration).requireTLS, "security authorizer log"},
	{"3. Create users", (*migration).createUsers, "security authorizer log"},
	{"4. Move the clients, and enforce ACLs", (*migration).enforceACLs, "out of the key listeners"},
	{"5. Close the old listener", (*migration).closeOldListener, "none"},
}

func (m *migration) begin(ctx context.Context) error {
	if err := m.cluster.Start(ctx); err != nil {
		return err
	}
	return m.startOldClients(ctx)
}

func (m *migration) giveCertificates(ctx context.Context) error {
	if err := m.operator.run(ctx, "security", "init", string(m.files), "--existing"); err != nil {
		return err
	}
	return m.roll(ctx, m.files.ConfigFile)
}

func (m *migration) requireTLS(ctx context.Context) error {
	return m.withKill(ctx, "security", "enforce", "rpc", "-y")
}

func (m *migration) createUsers(ctx context.Context) error {
	m.operator.args = nil
	if err := m.operator.run(ctx, "profile", "import", "secure", m.files.AdminFiles().CLI, "--use"); err != nil {
		return err
	}
	config, _, err := m.files.AdminLogin()
	if err != nil {
		return err
	}
	m.logins = map[string]localcluster.Login{}
	for _, name := range []string{appUser, txnUser} {
		login, file := localcluster.Login{TLS: config, User: name, Password: rand.Text()}, filepath.Join(m.dir, name+".password")
		if err := os.WriteFile(file, []byte(login.Password), 0o600); err != nil {
			return err
		}
		if err := m.withKill(ctx, "user", "create", name, "--new-password-file", file); err != nil {
			return err
		}
		m.logins[name] = login
	}
	properties, err := os.ReadFile(m.files.AdminFiles().Java)
	if err != nil {
		return err
	}
	_, servers, _ := strings.Cut(string(properties), "bootstrap.servers=")
	servers, _, _ = strings.Cut(servers, "\n")
	return m.startNewClients(strings.Split(servers, ","))
}

func (m *migration) enforceACLs(ctx context.Context) error {
	if err := m.withKill(ctx, "security", "authorizer", "log"); err != nil {
		return err
	}
	err := m.operator.run(ctx, "acl", "add", txnUser, "--operation", "all", "--topic-prefix", "txn-", "--group-prefix", "txn-", "--transactional-id", "*")
	if err != nil {
		return err
	}
	if err := errors.Join(m.moveClients(ctx), m.awaitClients(ctx), m.followSuggestions(ctx)); err != nil {
		return err
	}
	if err := m.withKill(ctx, "security", "enforce", "acls", "-y"); err != nil {
		return err
	}
	_, err = m.anonymous("stranger").output(ctx, "topic", "delete", oldTopic, "-y")
	if err == nil || !strings.Contains(err.Error(), "TOPIC_AUTHORIZATION_FAILED") {
		return fmt.Errorf("a client without a login must be denied, and got: %v", err)
	}
	return nil
}

// followSuggestions runs the commands of acl suggest that are for appUser. The others would allow
// the clients that have left the old listener.
func (m *migration) followSuggestions(ctx context.Context) error {
	fmt.Println("   millrace acl suggest")
	out, err := m.operator.output(ctx, "acl", "suggest")
	if err != nil {
		return err
	}
	const prefix = "millrace acl add " + appUser + " "
	if !strings.Contains(out, prefix) {
		return fmt.Errorf("acl suggest has nothing for %s:\n%s", appUser, out)
	}
	for line := range strings.Lines(out) {
		if strings.HasPrefix(line, prefix) {
			err = errors.Join(err, m.operator.run(ctx, strings.Fields(line)[1:]...))
		}
	}
	return err
}

func (m *migration) closeOldListener(ctx context.Context) error {
	if err := m.roll(ctx, m.files.FinalConfigFile); err != nil {
		return err
	}
	config, password, err := m.files.AdminLogin()
	if err != nil {
		return err
	}
	admin := localcluster.Login{TLS: config, User: security.Admin, Password: password}
	for i, address := range m.cluster.Addrs() {
		if conn, err := new(net.Dialer).DialContext(ctx, "tcp", address); err == nil {
			conn.Close()
			return fmt.Errorf("broker %d still listens at %s", i+1, address)
		}
		if _, err := admin.Get(ctx, m.cluster.HTTPAddr(i+1), "/metrics"); err != nil {
			return fmt.Errorf("the metrics of broker %d over HTTPS: %w", i+1, err)
		}
	}
	return nil
}
