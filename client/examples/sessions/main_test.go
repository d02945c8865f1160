package main

import (
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/examples/internal/example"
	"github.com/millrace/millrace/client/examples/internal/exampletest"
)

func TestSessions(t *testing.T) {
	cluster, dir := exampletest.Run(t, run, `
USER  FROM   TO     CLICKS
u1    09:00  09:45       4
u2    09:02  09:32       2
u3    09:10  09:10       1
u3    09:41  09:41       1
`)
	// A group without commits reads every click again, as one does that crashed before its commit.
	s := &sessionizer{
		clicks:   client.NewTopic(cluster.Client(), example.Name("clicks"), client.JSON[Click](), func(c Click) string { return c.User }),
		sessions: client.NewTopic(nil, example.Name("sessions"), client.JSON[Session](), nil),
	}
	// This click is hours before the user's open session, and so is a session of its own.
	if _, err := s.clicks.Send(t.Context(), Click{"u1", "/late", at(11, 0)}); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "sessions.db")
	if err := s.catchUp(t.Context(), cluster.Client(), path, "crashed"); err != nil {
		t.Fatal(err)
	}
	if err := s.open(t.Context(), path); err != nil {
		t.Fatal(err)
	}
	defer s.db.Close()
	var clicks int
	err := s.db.QueryRow(`SELECT sum(clicks) FROM open_sessions`).Scan(&clicks)
	if ended := len(cluster.Read(s.sessions.Name(), 5)); err != nil || clicks != 3 || ended != 5 {
		t.Errorf("%d clicks in open sessions and %d sessions that ended, want 3 and 5: %v", clicks, ended, err)
	}
}
