package stories

import (
	"context"
	"errors"
	"math/rand/v2"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/stories/story"
)

// startStock starts a load of records whose clients have their library's defaults.
func (p *player) startStock(ctx context.Context, step story.Step, faults *durability.Faults) (load, error) {
	target := durability.StockTarget(step.Topic, int32(p.partitions[step.Topic]))
	target.Seeds = p.bootstrap()
	target.Dial = p.optionsOfRecords()
	l := &recordLoad{Load: durability.NewLoad(target, durability.NewLedger(rand.Uint32(), faults), faults)}

	var err error
	l.crowd, err = l.StockCrowd("load-" + step.Topic)
	if err == nil {
		// The gaps count from the time at which all have begun.
		_, err = l.TakeGaps(ctx, l.crowd)
	}
	if err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

// noGap requires that each kind of client in the loads of records goes on, and has never waited for long.
func (e expecter) noGap(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()

	loads := e.recordLoads()
	if len(loads) == 0 {
		return errors.New("no load of records runs")
	}

	for _, l := range loads {
		gaps, err := l.TakeGaps(ctx, l.crowd)
		if err != nil {
			return err
		}

		e.logf("  %s", gaps)
		err = gaps.Check(e.step.Duration)
		if err != nil {
			return err
		}
	}
	return nil
}
