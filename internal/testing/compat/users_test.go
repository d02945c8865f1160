//go:build compat

package compat

import (
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/admin"
)

// rejectsSecurity checks trap 14 in a cluster at level 1: what would stop a broker of the release is
// rejected with the command that helps, and all brokers live.
func (c *cluster) rejectsSecurity() {
	c.t.Helper()
	s := admin.New(admin.KgoTransport(c.client()))
	eventually(c.t, func() error {
		err := s.CreateUser(c.context(), "alice", "secret", admin.UserOptions{})
		if err == nil {
			c.t.Fatal("a user was created at level 1")
		}
		if !errors.Is(err, kerr.UnsupportedVersion) || !strings.Contains(err.Error(), "millrace cluster upgrade finalize") {
			return err
		}
		return nil
	})
	if s.SetAuthorizer(c.context(), metadata.AuthorizerLog) == nil {
		c.t.Fatal("a switch was set at level 1")
	}
	c.awaitHealth()
	c.wantNoExit()
}

// createsUser checks that a finalized cluster has users.
func (c *cluster) createsUser() {
	c.t.Helper()
	s := admin.New(admin.KgoTransport(c.client()))
	eventually(c.t, func() error {
		created := s.CreateUser(c.context(), "alice", "secret", admin.UserOptions{})
		if _, err := s.Users(c.context(), "alice"); err != nil {
			return errors.Join(created, err)
		}
		return nil
	})
}
