package stories

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/testing/stories/stage"
	"github.com/millrace/millrace/internal/testing/stories/story"
)

// clientsUser is who the clients of a secure cluster are. It is no superuser, so the authorizer checks
// its requests.
const clientsUser = "app"

// playSecurity plays a step of [story.SecurityKinds].
func (p *player) playSecurity(ctx context.Context, step story.Step) error {
	logins, hasLogins := p.stage.(stage.Logins)
	if !hasLogins {
		return fmt.Errorf("%w: it has no logins", stage.ErrCannotPlay)
	}

	switch step.Kind {
	case story.UseSecurity:
		p.isSecure = true
	case story.UseFile:
		for _, id := range step.Brokers {
			p.locked(func(w *world) { w.machines[id].file = step.Text })
		}
	case story.UseProfile:
		p.locked(func(*world) { p.profile = step.Text })
	case story.LogInClients:
		return logins.LogInClients(step.Text)
	case story.MoveLoads:
		return logins.LogInDials(step.Text)
	case story.FollowSuggestions:
		return p.followSuggestions(ctx, step.Text)
	case story.Interrupt:
		return p.interrupt(ctx, strings.Fields(step.Text))
	}
	return nil
}

// admitClients creates the clients' user in a new cluster that is secure, and has them log in.
func (p *player) admitClients(ctx context.Context) error {
	if !p.isSecure {
		return nil
	}

	for _, command := range [][]string{
		{"user", "create", clientsUser, "--new-password-file", stage.PasswordFile},
		{"acl", "add", clientsUser, "--operation", "all", "--topic", "*", "--group", "*", "--transactional-id", "*", "--cluster"},
	} {
		_, err := p.run(ctx, commandTimeout, command...)
		if err != nil {
			return err
		}
	}

	logins := p.stage.(stage.Logins)
	return errors.Join(logins.LogInClients(clientsUser), logins.LogInDials(clientsUser))
}

// followSuggestions runs the commands of acl suggest that are for a user. There must be some.
func (p *player) followSuggestions(ctx context.Context, user string) error {
	out, err := p.run(ctx, commandTimeout, "acl", "suggest")
	if err != nil {
		return err
	}

	prefix := "millrace acl add " + user + " "
	if !strings.Contains(out.Stdout, prefix) {
		return fmt.Errorf("there is no suggestion for %s:\n%s", user, out.Stdout)
	}

	for line := range strings.Lines(out.Stdout) {
		if !strings.HasPrefix(line, prefix) {
			continue
		}

		p.logf("  %s", strings.TrimSpace(line))
		_, err := p.run(ctx, commandTimeout, strings.Fields(line)[1:]...)
		if err != nil {
			return err
		}
	}
	return nil
}

// interrupt runs a command while a broker is killed. If the command fails, it is repeated once the broker is
// back, as an operator would.
func (p *player) interrupt(ctx context.Context, args []string) error {
	// Another command shows how long one takes on this machine.
	began := time.Now()
	_, err := p.run(ctx, commandTimeout, "security", "status")
	if err != nil {
		return err
	}
	usual := time.Since(began)

	ended := make(chan error, 1)
	go func() {
		_, err := p.run(ctx, openingTimeout, args...)
		ended <- err
	}()

	err = p.killOneAfter(ctx, usual/2+rand.N(2*usual))
	failure := <-ended
	if err != nil || failure == nil {
		return err
	}

	p.logf("  %v", failure)
	out, err := p.run(ctx, openingTimeout, args...)
	if strings.Contains(out.Stderr, "exists already") {
		// The first try has taken effect after all.
		return nil
	}
	return err
}

// killOneAfter kills some broker after a time, waits until the loads go on without it, and brings it back.
func (p *player) killOneAfter(ctx context.Context, pause time.Duration) error {
	running := ask(p, (*world).running)
	victim := []int{running[rand.IntN(len(running))]}

	for _, step := range []story.Step{
		{Kind: story.Wait, Duration: pause},
		{Kind: story.Kill, Brokers: victim},
		{Kind: story.AwaitLoads},
		{Kind: story.Start, Brokers: victim},
		{Kind: story.AwaitReady, Brokers: victim},
		{Kind: story.Command, Text: "cluster health --exit-when-healthy"},
	} {
		p.logf("  %s", step)
		err := p.play(ctx, step)
		if err != nil {
			return err
		}
	}
	return nil
}

// strangerFails requires that a command fails at the brokers' first listeners, without a profile.
func (e expecter) strangerFails(ctx context.Context) error {
	args := append(e.argsOf(e.step.Text, stage.Outside), "--brokers", strings.Join(e.bootstrap(), ","))

	out, err := e.stage.Run(ctx, stage.Outside, args)
	if err != nil {
		return err
	}
	if out.Code == 0 {
		return errors.New("it succeeds")
	}
	return e.find(out.Stdout+out.Stderr, stage.Outside)
}
