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
		clicks:   client.NewTopic(nil, example.Name("clicks"), client.JSON[Click](), nil),
		sessions: client.NewTopic(nil, example.Name("sessions"), client.JSON[Session](), nil),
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
	if ended := len(cluster.Read(s.sessions.Name(), 4)); err != nil || clicks != 3 || ended != 4 {
		t.Errorf("%d clicks in open sessions and %d sessions that ended, want 3 and 4: %v", clicks, ended, err)
	}
}
