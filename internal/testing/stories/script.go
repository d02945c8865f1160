package stories

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/testing/stories/story"
)

// A script is how far the player is in a story's text. Only the goroutine that plays the steps uses it.
type script struct {
	// nodeIDs has the node id of each broker that the story has renumbered.
	nodeIDs map[int]int
	// acted is when the last step ended that was no expectation.
	acted time.Time

	// block has the steps of the Meanwhile that has yet to end. It is nil outside of one.
	block story.Story
	// cease is closed to end the blocks that have begun since the last Cease.
	cease  chan struct{}
	blocks sync.WaitGroup
}

// playLine plays the next step of the text, or keeps it for the block that it belongs to.
func (p *player) playLine(ctx context.Context, step story.Step) error {
	written := step.Brokers
	step.Brokers = p.script.resolve(step.Brokers)
	step.Others = p.script.resolve(step.Others)

	if p.script.block != nil && step.Kind != story.End {
		p.script.block = append(p.script.block, step)
		return nil
	}
	if step.Kind.IsExpectation() {
		return p.expect(ctx, step)
	}
	defer func() { p.script.acted = time.Now() }()

	switch step.Kind {
	case story.Meanwhile:
		p.script.block = story.Story{}
	case story.End:
		p.beginBlock(ctx)
	case story.Cease:
		p.script.ceaseBlocks()
	case story.Shuffle:
		for i, drawn := range rand.Perm(len(written)) {
			p.script.nodeIDs[written[i]] = step.Brokers[drawn]
		}
		p.logf("  they are the nodes %s", story.List(p.script.resolve(written)))
	case story.LetLead, story.LetLeadMetadata, story.LetCoordinate, story.LetCommit:
		return p.renumber(ctx, step, written[0])
	default:
		return p.play(ctx, step)
	}
	return nil
}

// resolve returns the node ids of the brokers that the story has these numbers for.
func (s *script) resolve(numbers []int) []int {
	var ids []int
	for _, number := range numbers {
		ids = append(ids, cmp.Or(s.nodeIDs[number], number))
	}
	return ids
}

// renumber gives a number to the broker that has a step's role. The broker that had it gets the other's.
func (p *player) renumber(ctx context.Context, step story.Step, number int) error {
	id, err := p.findRole(ctx, step)
	if err != nil {
		return err
	}

	numbers := ask(p, (*world).serving)
	other := numbers[slices.Index(p.script.resolve(numbers), id)]
	p.script.nodeIDs[other] = step.Brokers[0]
	p.script.nodeIDs[number] = id

	p.logf("  brokers %s are the nodes %s", story.List(numbers), story.List(p.script.resolve(numbers)))
	return nil
}

// beginBlock plays the steps that were kept, in rounds, until they are to cease.
func (p *player) beginBlock(ctx context.Context) {
	steps := p.script.block
	p.script.block = nil
	if p.script.cease == nil {
		p.script.cease = make(chan struct{})
	}
	cease := p.script.cease

	p.script.blocks.Go(func() {
		for ctx.Err() == nil {
			for _, step := range steps {
				err := p.play(ctx, step)
				if err != nil {
					p.abandon(fmt.Errorf("meanwhile, %s: %w", step, err))
					return
				}
			}

			select {
			case <-cease:
				return
			default:
			}
		}
	})
}

// ceaseBlocks waits until each block has finished its round.
func (s *script) ceaseBlocks() {
	if s.cease != nil {
		close(s.cease)
		s.cease = nil
	}
	s.blocks.Wait()
}
