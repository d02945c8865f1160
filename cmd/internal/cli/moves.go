package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/server/admin"
)

const (
	// moveParallel is the default of --parallel.
	moveParallel = 5
	// unlimited stands for no time limit: a move takes as long as the data takes.
	unlimited = 1000 * time.Hour
)

// partitionMove is the JSON of an admin.Move.
type partitionMove struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	From      []int32 `json:"from"`
	To        []int32 `json:"to"`
}

func toMoveOutput(dryRun bool, moves []admin.Move) clusterMoveOutput {
	out := clusterMoveOutput{dryRun, []partitionMove{}}
	for _, m := range moves {
		out.Partitions = append(out.Partitions, partitionMove{m.Topic, m.Partition, m.From, m.To})
	}
	return out
}

func writeMoves(w io.Writer, header string, moves []partitionMove) {
	t := newTable("TOPIC", ">PARTITION", "FROM", header)
	for _, m := range moves {
		t.add(m.Topic, m.Partition, join(m.From), join(m.To))
	}
	t.write(w)
}

// mover moves partitions as --parallel and --throttle say.
type mover struct {
	app      *app
	parallel int
	throttle throttle
}

// moveFlags adds the flags of all commands that move partitions.
func moveFlags(a *app, c *cobra.Command, dryRun *bool) *mover {
	m := &mover{app: a}
	c.Flags().BoolVar(dryRun, "dry-run", false, "only show what would be moved")
	c.Flags().IntVar(&m.parallel, "parallel", moveParallel, "how many partitions are moved at a time")
	c.Flags().Var(&m.throttle, "throttle", "how fast each broker copies replicas until this is done, such as 50MB; none takes it back")
	return m
}

// doMoves moves partitions, with notes and progress on standard error.
func (m *mover) doMoves(ctx context.Context, c *client.Client, what string, moves []admin.Move) error {
	return m.explainMoves(ctx, c, service(c).Move(ctx, moves, m.moveOptions(ctx, c, what)))
}

// moveOptions returns the options that the flags ask for. what begins each line of progress.
func (m *mover) moveOptions(ctx context.Context, c *client.Client, what string) admin.MoveOptions {
	var p *progress
	return admin.MoveOptions{
		Parallel: m.parallel, Throttle: m.throttle.option(), Blocked: m.noteBlocked,
		Progress: func(state admin.MoveProgress) {
			if p == nil { // planning does not count toward the estimate
				p = newProgress(m.app, what, "left to move")
			}
			if p.due() {
				bytes, known := service(c).BytesLeft(ctx, state.Moves)
				p.leftToCopy(state.Running+state.Waiting, bytes, known)
			}
		},
	}
}

func (m *mover) noteBlocked(down []int32, leaderless []admin.Move) {
	for _, broker := range down {
		fmt.Fprintf(m.app.Err, "note: broker %d is down: what is to be on it waits until it is back\n", broker)
	}
	if len(leaderless) > 0 {
		fmt.Fprintf(m.app.Err, "note: %s without a leader cannot move before one is there, such as %s/%d\n",
			count(len(leaderless), "partition"), leaderless[0].Topic, leaderless[0].Partition)
	}
}

// explainMoves is explainAdmin for a command whose moves may continue without it.
func (m *mover) explainMoves(ctx context.Context, c *client.Client, err error) error {
	left, ok := errors.AsType[*admin.IncompleteError](err)
	if !ok {
		return explainAdmin(ctx, c, err)
	}
	hint := "run it again to go on, or take back what is under way: millrace cluster move --cancel"
	if m.throttle.rate > 0 {
		hint += " --throttle none"
	}
	rest := ""
	if left.Waiting > 0 {
		rest = fmt.Sprintf(", %d not begun", left.Waiting)
	}
	return advise(late(fmt.Errorf("%s still on the way%s; what was begun goes on by itself", count(left.Running, "partition"), rest)), hint)
}
