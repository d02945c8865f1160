// Sessions groups a click stream into sessions, and is restarted in the middle of some. The logic
// is in sessionizer.go.
//
//	millrace dev
//	go run ./client/examples/sessions
//
// A session ends when a later click arrives in its partition, so the last ones of a quiet partition
// stay open. A click that arrives after its session has ended does not reopen it, but makes
// another.
package main

import (
	"cmp"
	"context"
	"log"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/examples/internal/example"
	"github.com/millrace/millrace/client/outbox"
)

func main() { example.Main(run) }

func at(hour, minute int) time.Time { return time.Date(2026, 3, 2, hour, minute, 0, 0, time.UTC) }

var traffic = [][]Click{
	{{"u1", "/", at(9, 0)}, {"u2", "/", at(9, 2)}, {"u1", "/tea", at(9, 5)}, {"u3", "/help", at(9, 10)}},
	{{"u1", "/cart", at(9, 20)}, {"u2", "/tea", at(9, 32)}, {"u3", "/", at(9, 41)}, {"u1", "/pay", at(9, 45)},
		{"u1", "/", at(14, 0)}, {"u2", "/", at(14, 5)}, {"u3", "/", at(14, 10)}},
}

func run(ctx context.Context, c *client.Client, dir string, out *log.Logger) error {
	clicks := client.NewTopic(c, example.Name("clicks"), client.JSON[Click](), func(c Click) string { return c.User })
	sessions := client.NewTopic(c, example.Name("sessions"), client.JSON[Session](), func(s Session) string { return s.User })
	err := example.CreateTopics(ctx, c,
		client.TopicSpec{Name: clicks.Name(), Partitions: 3}, client.TopicSpec{Name: sessions.Name(), Partitions: 1})
	if err != nil {
		return err
	}
	for _, some := range traffic {
		for _, click := range some {
			out.Printf("%s  %s opens %s", click.At.Format("15:04"), click.User, click.Page)
		}
		if _, err := clicks.SendAll(ctx, some); err != nil {
			return err
		}
		out.Print("A new sessionizer reads these clicks, and stops.\n\n")
		s := &sessionizer{clicks: clicks, sessions: sessions}
		if err := s.catchUp(ctx, c, filepath.Join(dir, "sessions.db"), example.Name("sessionizer")); err != nil {
			return err
		}
	}
	return report(ctx, c, sessions, out)
}

// catchUp handles the clicks that are there and publishes the sessions that end. A service would
// leave out Until, and run until its context ends.
func (s *sessionizer) catchUp(ctx context.Context, c *client.Client, path, group string) error {
	if err := s.open(ctx, path); err != nil {
		return err
	}
	defer s.db.Close()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	tasks, ctx := errgroup.WithContext(ctx)
	tasks.Go(func() error { return s.outbox.Relay(ctx, c) })
	tasks.Go(func() error {
		defer stop()
		err := c.Run(ctx, outbox.TypedHandler(s.inbox, s.clicks, s.count),
			client.Topics(s.clicks.Name()), client.Group(group), client.Until(client.End()))
		if err != nil {
			return err
		}
		return s.outbox.Flush(ctx)
	})
	return tasks.Wait()
}

func report(ctx context.Context, c *client.Client, sessions *client.TypedTopic[Session], out *log.Logger) error {
	var ended []Session
	collect := sessions.Handler(func(_ context.Context, m *client.Message[Session]) error {
		ended = append(ended, m.Value)
		return nil
	})
	if err := c.Run(ctx, collect, client.Topics(sessions.Name()), client.Until(client.End())); err != nil {
		return err
	}
	slices.SortFunc(ended, func(a, b Session) int { return cmp.Or(cmp.Compare(a.User, b.User), a.Start.Compare(b.Start)) })
	out.Printf("The sessions in %s (those of the afternoon are still open):", sessions.Name())
	out.Print("USER  FROM   TO     CLICKS")
	for _, s := range ended {
		out.Printf("%-4s  %s  %s  %6d", s.User, s.Start.Format("15:04"), s.End.Format("15:04"), s.Clicks)
	}
	return nil
}
