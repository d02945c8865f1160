package console

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/admin"
	"github.com/millrace/millrace/server/internal/http/web"
)

var throttleField = field{Name: "throttle", Label: "Copy at most, in MB/s for each broker", Placeholder: "No limit"}

// throttle reads throttleField. text is its value as the command line takes it.
func (p *page) throttle() (text string, rate int64, err error) {
	text = cmp.Or(p.word("throttle"), "0")
	if n, err := strconv.ParseFloat(text, 64); err == nil && n == 0 {
		return "", 0, nil
	} else if err == nil {
		text += "MB"
	}
	if rate, err = rules.ParseThrottle(text); err != nil {
		return "", 0, web.Invalid("the rate is not valid: %v", err)
	}
	return text, rate, nil
}

// clusterChange sets a page up for a change of the brokers.
func (p *page) clusterChange(title string, planned func() (*plan, error), fields ...field) (*change, error) {
	p.Title, p.Crumbs = title, []link{{Text: "Brokers", Href: "brokers"}}
	return &change{verb: "Preview", back: "brokers", fields: fields, plan: planned}, p.require(alterCluster)
}

func movesTable(moves []admin.Move) *table {
	const most = 500
	t := newTable(plural(len(moves), "move"), "Topic", ">Partition", "From brokers", "To brokers")
	if t.Empty = (empty{Title: "Nothing needs to move"}); len(moves) > most {
		moves, t.Note = moves[:most], fmt.Sprint("These are the first ", most, ".")
	}
	for _, m := range moves {
		t.add(m.Topic, m.Partition, joined(m.From), joined(m.To))
	}
	return t
}

// planMoves returns a plan that starts a job: run, or if that is nil the moves themselves.
func (p *page) planMoves(moves []admin.Move, command string, run job) (*plan, error) {
	text, rate, err := p.throttle()
	if rate != 0 {
		command += " --throttle " + quoted(text)
	}
	planned := &plan{preview: []any{movesTable(moves)}, command: command, done: "The moves have begun"}
	service := p.admin()
	if run == nil && len(moves) == 0 {
		return planned, err
	} else if run == nil {
		run = func(ctx context.Context, options admin.MoveOptions) (notice, error) {
			return notice{Tone: good}, service.Move(ctx, moves, options)
		}
	}
	planned.pinned = fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, moves)))
	planned.apply = func() error {
		if p.word("pinned") != planned.pinned {
			return web.Errorf(http.StatusConflict, "nothing was moved, since the cluster has changed after the preview").WithHint("preview it again")
		}
		err := p.mover.start(p.Server.Stopping, p.Subject.Principal, admin.MoveOptions{Throttle: rate}, run)
		if err == nil {
			p.redirect("brokers")
		}
		return err
	}
	return planned, err
}

func move(p *page) (*change, error) {
	topic := p.query.Get("topic")
	p.Subtitle = "Topic " + topic + " stays available meanwhile."
	return p.clusterChange("Move partitions", func() (*plan, error) {
		partitions, badPartition := numbers("partition", p.word("partitions"))
		brokers, badBroker := numbers("broker", cmp.Or(strings.Trim(p.word("to"), ", "), none))
		if err := cmp.Or(badPartition, badBroker); err != nil {
			return nil, err
		}
		moves, err := p.admin().PlanMove(p.ctx, topic, partitions, brokers)
		if err == nil {
			err = p.admin().CheckMoves(p.ctx, moves)
		}
		if err != nil {
			return nil, err
		}
		planned, err := p.planMoves(moves, commandOn("cluster move", topic, given("-p", joined(partitions), "--to", joined(brokers))...), nil)
		if slices.ContainsFunc(moves, func(m admin.Move) bool { return len(m.To) < len(m.From) }) {
			planned.confirm = typable(topic)
			planned.preview = append(warning("This leaves fewer replicas than before", "It takes three to survive the loss of a broker."), planned.preview...)
		}
		return planned, err
	}, field{Name: "partitions", Label: "Partitions", Placeholder: "All"},
		field{Name: "to", Label: "To brokers", Required: true, Help: "One for each replica, the preferred leader first, such as 2,3,1."}, throttleField)
}

func balance(p *page) (*change, error) {
	p.Subtitle = "Spreads replicas and preferred leaders evenly over the brokers and racks."
	return p.clusterChange("Balance", func() (*plan, error) {
		moves, err := p.admin().PlanBalance(p.ctx)
		if err != nil {
			return nil, err
		}
		return p.planMoves(moves, command("cluster", "balance"), nil)
	}, throttleField)
}

func cancelMoves(p *page) (*change, error) {
	return p.clusterChange("Take back the moves", func() (*plan, error) {
		moves, err := p.admin().PlanCancel(p.ctx, "", nil)
		planned := &plan{preview: []any{movesTable(moves)}, command: command("cluster", "move", "--cancel")}
		planned.apply = func() error { return p.takeMovesBack(planned) }
		return planned, err
	})
}

// takeMovesBack ends the console's job and the moves in flight. Some may have completed since the preview.
func (p *page) takeMovesBack(planned *plan) error {
	p.mover.stop()
	moves, err := p.admin().PlanCancel(p.ctx, "", nil)
	if err != nil {
		return err
	}

	canceled, err := p.admin().Cancel(p.ctx, moves)
	planned.done = plural(len(canceled), "move") + " taken back"
	if len(canceled) == 0 {
		planned.done = "No move was in flight"
		planned.caveats = []string{"a partition that has moved stays where it is now"}
	}
	return err
}

// brokerChange is clusterChange for the broker that the query names.
func (p *page) brokerChange(verb string, planned func(id int32) (*plan, error), fields ...field) (*change, error) {
	id, badID := number[int32]("broker", cmp.Or(p.query.Get("broker"), none))
	c, err := p.clusterChange(fmt.Sprint(verb, " broker ", id), func() (*plan, error) { return planned(id) }, fields...)
	return c, cmp.Or(err, badID)
}

func decommission(p *page) (*change, error) {
	p.Subtitle = "Drains the broker, moves its replicas away, and forgets it once it is down."
	service := p.admin()
	return p.brokerChange("Decommission", func(id int32) (*plan, error) {
		preview, err := service.PreviewDecommission(p.ctx, id)
		stuck, isStuck := errors.AsType[*admin.LeaderlessError](err)
		switch {
		case isStuck:
			return nil, web.Errorf(http.StatusConflict, "%v", err).WithHint(stuck.Problem.Hint)
		case errors.As(err, new(*admin.DrainedError)):
			return nil, web.Errorf(http.StatusConflict, "%v", err).WithHint("undrain it once its maintenance is over")
		case errors.Is(err, admin.ErrTooFewBrokers):
			return nil, web.Errorf(http.StatusConflict, "%v", err).WithHint("add a broker first")
		case err != nil:
			return nil, err
		}

		planned, err := p.planMoves(preview.Moves, command("cluster", "decommission", id), func(ctx context.Context, options admin.MoveOptions) (notice, error) {
			switch result, err := service.Decommission(ctx, id, options); {
			case result.Unregistered:
				return notice{Tone: good, Text: fmt.Sprintf("Broker %d is removed from the cluster.", id)}, err
			case result.MetadataQuorum:
				return notice{Tone: good, Text: fmt.Sprintf("Broker %d is empty. Stop it, and decommission it once more to remove it.", id)}, err
			default:
				return notice{Tone: warn, Text: fmt.Sprintf("Broker %d is empty, but do not stop it: the metadata would have no majority.", id)}, err
			}
		})
		planned.confirm = fmt.Sprint(id)
		if caution := preview.RackCaution(id); caution != "" {
			planned.preview = append(warning("This leaves fewer racks than before", sentence(caution)), planned.preview...)
		}
		return planned, err
	}, throttleField)
}
