package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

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

// doMoves moves partitions, with notes and progress on standard error.
func (a *app) doMoves(ctx context.Context, c *client.Client, what string, moves []admin.Move, parallel int) error {
	return a.explainMoves(ctx, c, service(c).Move(ctx, moves, a.moveOptions(ctx, c, what, parallel)))
}

// moveOptions returns the options that the flags ask for. what begins each line of progress.
func (a *app) moveOptions(ctx context.Context, c *client.Client, what string, parallel int) admin.MoveOptions {
	var p *progress
	return admin.MoveOptions{
		Parallel: parallel, Throttle: a.throttle.option(), Blocked: a.noteBlocked,
		Progress: func(state admin.MoveProgress) {
			if p == nil { // planning does not count toward the estimate
				p = newProgress(a, what, "left to move")
			}
			if p.due() {
				bytes, known := service(c).BytesLeft(ctx, state.Moves)
				p.leftToCopy(state.Running+state.Waiting, bytes, known)
			}
		},
	}
}

func (a *app) noteBlocked(down []int32, leaderless []admin.Move) {
	for _, broker := range down {
		fmt.Fprintf(a.Err, "note: broker %d is down: what is to be on it waits until it is back\n", broker)
	}
	if len(leaderless) > 0 {
		fmt.Fprintf(a.Err, "note: %s without a leader cannot move before one is there, such as %s/%d\n",
			count(len(leaderless), "partition"), leaderless[0].Topic, leaderless[0].Partition)
	}
}

// explainMoves is explainAdmin for a command whose moves may continue without it.
func (a *app) explainMoves(ctx context.Context, c *client.Client, err error) error {
	left, ok := errors.AsType[*admin.IncompleteError](err)
	if !ok {
		return explainAdmin(ctx, c, err)
	}
	hint := "run it again to go on, or take back what is under way: millrace cluster move --cancel"
	if a.throttle.rate > 0 {
		hint += " --throttle none"
	}
	rest := ""
	if left.Waiting > 0 {
		rest = fmt.Sprintf(", %d not begun", left.Waiting)
	}
	return advise(late{fmt.Errorf("%s still on the way%s; what was begun goes on by itself", count(left.Running, "partition"), rest)}, hint)
}
