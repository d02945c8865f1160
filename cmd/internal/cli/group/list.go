package group

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/opentxn"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/cmd/internal/cli/app/watch"
	"github.com/millrace/millrace/cmd/internal/grouptext"
)

type groupListOptions struct {
	app   *app.App
	scope scope
	dead  probe.DeadCounts
}

// groupListOutput is the JSON of group list.
type groupListOutput struct {
	Groups []groupOutput `json:"groups"`
}

type groupOutput struct {
	Group       string  `json:"group"`
	State       string  `json:"state"`
	Protocol    string  `json:"protocol"`
	Coordinator int32   `json:"coordinator"`
	Members     int     `json:"members"`     // -1: not known now
	Lag         int64   `json:"lag"`         // -1: not known now
	LagSeconds  float64 `json:"lag_seconds"` // -1: not known now
	Type        string  `json:"type"`
	Assignor    string  `json:"assignor"`
	Epoch       int32   `json:"epoch"` // 0 in a classic group

	Queue *client.QueueFigures `json:"queue,omitempty"`
}

func newGroupListCmd(a *app.App, s scope) *cobra.Command {
	o := groupListOptions{app: a, scope: s}
	c := &cobra.Command{
		Use:   "list [--watch]",
		Short: "List consumer groups and queues with their lag",
		Long:  "List consumer groups and queues with their lag.\n\n" + lagHelp + "\n\n" + typeHelp + "\n\n" + queueHelp,
		Example: `  millrace group list
  millrace group list --watch
  millrace group list --format json`,
		Args: app.Exactly(0, "no argument"),
	}
	watch := watch.AddFlags(a, c)
	c.RunE = func(cmd *cobra.Command, _ []string) error { return watch.Request(cmd.Context(), o.run) }
	return c
}

func (o *groupListOptions) run(ctx context.Context, c *client.Client) error {
	groups, err := c.Admin().Lag(ctx)
	o.dead = countDead(ctx, o.app, c, groups)
	return o.show(groups, err)
}

// show prints what the brokers said, also when one of them said nothing.
func (o *groupListOptions) show(groups []client.GroupLag, err error) error {
	if err != nil && len(groups) == 0 || errors.Is(err, context.Canceled) {
		return err
	}
	if o.scope == queuesOnly {
		groups = slices.DeleteFunc(groups, func(g client.GroupLag) bool { return !g.IsQueue() })
	}

	out := groupListOutput{Groups: []groupOutput{}}
	t := app.NewTable("GROUP", "STATE", "PROTOCOL", ">COORDINATOR", ">MEMBERS", ">LAG", ">LAG-TIME", "TYPE")
	for _, g := range groups {
		members := memberCount(g)
		out.Groups = append(out.Groups, groupOutput{
			Group: g.Name, State: g.State, Protocol: g.Protocol, Coordinator: g.Coordinator,
			Members: members, Lag: g.Records, LagSeconds: grouptext.Seconds(g.Time),
			Type: g.Type, Assignor: g.Assignor, Epoch: g.Epoch, Queue: queueOutput(g, g.Queue),
		})
		t.Add(g.Name, g.State, g.Protocol, g.Coordinator, grouptext.Number(int64(members)), grouptext.Number(g.Records), grouptext.Age(g.Time), g.Type)
	}
	printErr := o.app.Print(out, func(w io.Writer) {
		if o.scope == queuesOnly {
			writeQueueList(w, groups, o.dead)
			return
		}
		t.Write(w)
		writeQueues(w, groups, o.dead)
	})
	noteQueueProblems(o.app, groups)
	noteUnknownLag(o.app.Err, groups)
	for _, g := range groups {
		opentxn.NoteWithheld(o.app, g.Name, g.Withheld)
	}
	return errors.Join(printErr, err)
}

// noteUnknownLag says why a figure is missing. The command has not failed: the rest is right.
func noteUnknownLag(w io.Writer, groups []client.GroupLag) {
	groups = slices.DeleteFunc(slices.Clone(groups), func(g client.GroupLag) bool { return g.Err == nil })
	if len(groups) == 0 {
		return
	}
	others := ""
	if len(groups) > 1 {
		others = " and of " + app.Count(len(groups)-1, "other")
	}
	fmt.Fprintf(w, "note: the lag of group %q%s is not fully known: %s\n", groups[0].Name, others, app.OneLine(groups[0].Err))
}

// memberCount returns how many members a group has, or -1 if it is listed and could not be described.
func memberCount(g client.GroupLag) int {
	if len(g.Members) == 0 && g.Err != nil && g.State != "Empty" {
		return -1
	}
	return len(g.Members)
}
