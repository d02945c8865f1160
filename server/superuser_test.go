package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/admin"
)

// userCluster is an rpcCluster whose brokers also take passwords, at port 3.
type userCluster struct {
	*rpcCluster
	file string // --bootstrap-user-file of all
}

func newUserCluster(t *testing.T) *userCluster {
	c := &userCluster{newRPCCluster(t), filepath.Join(t.TempDir(), "admin")}
	c.bootstrapWith("first")
	for i := range c.configs {
		c.configs[i].Settings["listeners"] += fmt.Sprintf(",SASL_PLAINTEXT://host%d:3", i+1)
		c.configs[i].BootstrapUserFile = c.file
		c.configs[i].RPCTLS = "off"
	}
	return c
}

func (c *userCluster) bootstrapWith(password string) {
	c.ok(os.WriteFile(c.file, []byte("user=admin\npassword="+password), 0o600))
}

func (c *userCluster) ok(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *userCluster) restart(i int) {
	c.ok(c.brokers[i].Close())
	c.open(i)
}

// as returns a client that starts at broker i+1.
func (c *userCluster) as(i int, user, password string) *kgo.Client {
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return c.configs[0].Dial(ctx, address) }
	client, err := kgo.NewClient(kgo.SeedBrokers(fmt.Sprintf("host%d:3", i+1)), kgo.Dialer(dial), kgo.RequestRetries(0),
		kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha256Mechanism()))
	c.ok(err)
	c.Cleanup(client.Close)
	return client
}

func (c *userCluster) wantLogin(i int, user, password string, want bool) {
	c.Helper()
	if err := c.as(i, user, password).Ping(c.Context()); (err == nil) != want {
		c.Fatalf("%s with password %s at broker %d: %v", user, password, i+1, err)
	}
}

func (c *userCluster) wantCode(err error, code *kerr.Error, text string) {
	c.Helper()
	if !errors.Is(err, code) || !strings.Contains(err.Error(), text) {
		c.Errorf("got %v, want %s: %s", err, code.Message, text)
	}
}

func TestBootstrapUserAndUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newUserCluster(t), t.Context()
		c.open(0, 1, 2)
		s := admin.New(admin.KgoTransport(c.as(0, "admin", "first")))
		c.ok(s.CreateUser(ctx, "alice", "hers", admin.UserOptions{}))
		for i, b := range c.brokers {
			if view := b.host.Meta().View(); view.ClusterSecret() == nil {
				t.Errorf("broker %d has users and no cluster secret", i+1)
			}
			c.wantLogin(i, "alice", "hers", true)
		}
		users, err := s.Users(ctx)
		const both = "[{SCRAM-SHA-256 4096} {SCRAM-SHA-512 4096}]"
		wantText(t, fmt.Sprint(users, err), "[{admin true "+both+" [] false} {alice false "+both+" [] false}] <nil>")
		c.wantCode(s.CreateUser(ctx, "alice", "other", admin.UserOptions{}), kerr.DuplicateResource, "exists already")
		c.wantCode(s.SetPassword(ctx, "alicia", "other"), kerr.ResourceNotFound, "does not exist")
		c.wantCode(s.DeleteUser(ctx, "admin"), kerr.PolicyViolation, "without a superuser")
		alice := admin.New(admin.KgoTransport(c.as(0, "alice", "hers")))
		c.wantCode(alice.SetSuperuser(ctx, "alice", true), kerr.ClusterAuthorizationFailed, "alice")

		c.ok(s.SetAuthorizer(ctx, metadata.AuthorizerEnforce))
		c.ok(s.Revoke(ctx, "0A", "0B"))
		c.ok(s.Unrevoke(ctx, "a"))
		wantText(t, fmt.Sprint(s.Switches(ctx))+fmt.Sprint(s.RevokedSerials(ctx)), "{enforce false} <nil>[b] <nil>")

		// A restart brings no deleted user back, and a new file does.
		c.ok(s.SetSuperuser(ctx, "alice", true))
		c.ok(alice.DeleteUser(ctx, "admin"))
		c.restart(1)
		c.wantLogin(1, "admin", "first", false)
		c.bootstrapWith("second")
		c.restart(1)
		c.wantLogin(2, "admin", "second", true)
	})
}

func TestNoUserWhileRPCTLSIsOptional(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newUserCluster(t)
		for i := range c.configs {
			c.certify(i, c.ca, brokerURI(i))
			c.configs[i].RPCTLS, c.configs[i].Settings["super.users"] = "optional", "User:ANONYMOUS"
		}
		c.open(0, 1, 2)
		s := admin.New(admin.KgoTransport(c.client()))
		c.wantCode(s.CreateUser(t.Context(), "alice", "hers", admin.UserOptions{}), kerr.PolicyViolation, "millrace security enforce rpc")
		if view := c.brokers[0].host.Meta().View(); view.UsersVersion() != 0 || view.ClusterSecret() != nil {
			t.Fatal("a verifier or the secret could have traveled in plaintext")
		}
		if reason := c.mark("millrace.rpc.tls", "required"); reason != "" {
			t.Fatal(reason)
		}
		c.wantLogin(2, "admin", "first", true)
		c.ok(s.CreateUser(t.Context(), "alice", "hers", admin.UserOptions{}))
	})
}

func TestBadBootstrapUserFileStopsTheStart(t *testing.T) {
	config := testConfig(t)
	config.BootstrapUserFile = filepath.Join(t.TempDir(), "missing")
	_, err := Open(t.Context(), config)
	wantText(t, err, "--bootstrap-user-file: open "+config.BootstrapUserFile)
}
