package stories

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/stories/stage"
	"github.com/millrace/millrace/internal/testing/stories/story"
)

// playFault plays a step of [story.FaultKinds].
func (p *player) playFault(ctx context.Context, step story.Step) error {
	switch step.Kind {
	case story.RoundTrip, story.NoDelay, story.Configure, story.Impatient:
		return nil // The stage and the steps that these concern look for them in the text.
	case story.WaitUpTo:
		return sleep(ctx, rand.N(step.Duration))
	case story.BreakReads:
		p.breaksReads.Store(true)
		return nil
	case story.ShareCore:
		return p.stage.ShareCore(ctx, step.Number, step.Duration)
	case story.KillTwins:
		return p.stage.KillTwins()

	case story.Command:
		_, err := p.run(ctx, openingTimeout, p.argsOf(step.Text, stage.Outside)...)
		return err
	case story.Reassign:
		return p.reassign(ctx, step)
	case story.Lead:
		return p.lead(ctx, step)
	case story.Elect:
		return p.elect(ctx, step.Topic)
	case story.CreateAside:
		return p.createTopic(ctx, step)
	case story.WriteAside:
		return p.writeAside(ctx, step)
	}

	for _, id := range step.Brokers {
		err := p.playFaultOn(ctx, step, id)
		if err != nil {
			return err
		}
	}
	return nil
}

// playFaultOn plays such a step for one of its brokers.
func (p *player) playFaultOn(ctx context.Context, step story.Step, id int) error {
	switch step.Kind {
	case story.AwaitReady:
		return p.awaitReady(ctx, id)
	case story.AddFlags:
		flags := p.argsOf(step.Text, id)
		p.locked(func(w *world) { w.machines[id].flags = append(w.machines[id].flags, flags...) })
		return nil
	case story.CommandOn:
		_, err := p.runOn(ctx, id, p.argsOf(step.Text, id)...)
		return err
	case story.Overfeed:
		return p.overfeed(ctx, step, id)

	case story.CutOneWay:
		return p.cutOneWay(id, step.Others)
	case story.Jitter:
		return p.setLinks(id, step.Others, stage.Link{Delay: step.Duration, Jitter: step.Duration / 2, Loss: step.Number})
	case story.FlipBits:
		return p.setLinks(id, step.Others, stage.Link{State: stage.Corrupting})
	case story.Unplug, story.Plug:
		return p.setPlugged(id, step.Kind == story.Plug)

	case story.HangDisk:
		return p.setDisk(id, stage.Disk{Hung: true})
	case story.Rot:
		return p.rot(id, step.Topic, step.Number)
	case story.Snapshot:
		return p.snapshot(id)
	case story.Unmount:
		// The disk is not lost, so no record may be.
		p.changeMachine(id, func(m *machine) { m.isUnmounted = true })
		return errors.Join(p.stage.CopyFolder(id), p.stage.Wipe(id))
	case story.Restore:
		p.changeMachine(id, func(m *machine) { m.isUnmounted = false })
		return p.stage.RestoreFolder(id)
	case story.MountLate:
		return p.stage.MountCopy(id)
	case story.Revive:
		p.noticeExits()
		return p.startBroker(id)
	case story.StartAlone:
		return p.startJoining(id, nil)

	case story.StartTwins, story.StartTwinCluster, story.StartEmptyTwins, story.StartStranger:
		return p.startTwin(step, id)
	}
	return fmt.Errorf("the player does not know the step %q", step.Kind)
}

// awaitReady waits until a broker serves clients.
func (p *player) awaitReady(ctx context.Context, id int) error {
	return poll(ctx, soon(), func() error {
		status := p.stage.Status(id)
		if !status.IsRunning || !status.IsReady {
			return fmt.Errorf("broker %d is not ready; its log ends with: %s", id, endOf(status.Log))
		}
		return nil
	})
}

// cutOneWay drops the packets from one machine to others.
func (p *player) cutOneWay(id int, others []int) error {
	for _, other := range others {
		state := stage.SilentFromLower
		if id > other {
			state = stage.SilentFromHigher
		}

		err := p.setLinks(id, []int{other}, stage.Link{State: state})
		if err != nil {
			return err
		}
	}
	return nil
}

// setPlugged ends the silence of a machine whose broker runs, or begins it.
func (p *player) setPlugged(id int, isPlugged bool) error {
	// setPower would pass over a stage that has no faults of the network.
	err := p.applyLink(id, stage.Outside)
	if err != nil {
		return err
	}
	return p.setPower(id, isPlugged)
}

// snapshot copies the data directory of a broker while that stands still.
func (p *player) snapshot(id int) error {
	err := p.setFrozen(id, true)
	if errors.Is(err, stage.ErrCannotPlay) {
		// On virtual time nothing can be frozen, and a copy takes no time.
		return p.stage.CopyFolder(id)
	}
	return errors.Join(err, p.stage.CopyFolder(id), p.setFrozen(id, false))
}

// startTwin starts the twin of one of a step's brokers.
func (p *player) startTwin(step story.Step, id int) error {
	twin := stage.Twin{
		ID:         id,
		Join:       p.addresses(ask(p, (*world).members), rpcAddress),
		Settings:   p.settingsOf(id),
		HasCopy:    step.Kind == story.StartTwins || step.Kind == story.StartTwinCluster,
		IsStranger: step.Kind == story.StartStranger,
	}
	if step.Kind == story.StartTwinCluster {
		twin.Join = p.addresses(step.Brokers, func(a stage.Addresses) string { return a.TwinRPC })
	}

	p.notes.twin = p.stage.Addresses(id).TwinRPC
	return p.stage.StartTwin(twin)
}

// replicasOn returns a machine's replicas of a topic.
func (p *player) replicasOn(id int, topic string) ([]durability.Replica, error) {
	return durability.FindReplicas(p.stage.Files(id), p.stage.Addresses(id).DataDir, id, topic)
}

// rot flips a bit in each segment that a machine has of a topic, after a percentage of its frames.
func (p *player) rot(id int, topic string, percent int) error {
	replicas, err := p.replicasOn(id, topic)
	if err != nil {
		return err
	}

	for _, replica := range replicas {
		for _, path := range stage.SegmentsIn(replica.FS, replica.Dir) {
			err := stage.FlipBit(replica.FS, path, percent)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// argsOf returns the words of a step's text, with the values of its variables.
func (p *player) argsOf(text string, id int) []string {
	return strings.Fields(p.fillIn(text, id, func(value string) string { return value }))
}

// fillIn replaces the variables of a step's text for one machine.
func (p *player) fillIn(text string, id int, quote func(string) string) string {
	values := []string{"$FOUND", quote(p.notes.found), "$TWIN", quote(p.notes.twin)}
	if id != stage.Outside {
		values = append(values, "$DIR", quote(p.stage.Addresses(id).DataDir))
	}
	return strings.NewReplacer(values...).Replace(text)
}

// runOn runs a command on a machine, and returns what it has printed. Its error tells of any exit code but 0.
func (p *player) runOn(ctx context.Context, id int, args ...string) (string, error) {
	out, err := p.stage.Run(ctx, id, args)
	if err == nil && out.Code != 0 {
		err = exitError(args, out)
	}
	return out.Stdout, err
}

// endOf returns as much of a long text as a message can hold.
func endOf(text string) string {
	const most = 1500
	return text[max(0, len(text)-most):]
}
