package stories

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/testing/stories/stage"
	"github.com/millrace/millrace/internal/testing/stories/story"
)

const (
	// holdTime is how long a process is watched that must keep waiting.
	holdTime = 4 * time.Second
	// commandPause is the time between two runs of a command, or two reads of the metrics.
	commandPause = 200 * time.Millisecond
	// metricsLimit is how long the metrics may take to show something.
	metricsLimit = 2 * time.Minute
)

// patternFor returns the step's pattern for one machine.
func (e expecter) patternFor(id int) *regexp.Regexp {
	return regexp.MustCompile(e.fillIn(e.step.Pattern, id, regexp.QuoteMeta)) // The parser has tried it.
}

// find requires the step's pattern in a text, and notes what it has matched.
func (e expecter) find(text string, id int) error {
	pattern := e.patternFor(id)
	if !pattern.MatchString(text) {
		return fmt.Errorf("it ends with: %s", endOf(text))
	}
	e.notes.found = pattern.FindString(text)
	return nil
}

func (e expecter) output(ctx context.Context) error {
	args := e.argsOf(e.step.Text, stage.Outside)

	return poll(ctx, soon(), func() error {
		// Health and doctor exit with an error while they have something to say.
		out, failure := e.run(ctx, healthTimeout, args...)

		err := e.find(out.Stdout+out.Stderr, stage.Outside)
		if err != nil {
			return errors.Join(err, failure, sleep(ctx, commandPause))
		}
		return nil
	})
}

func (e expecter) rareOutput(ctx context.Context) error {
	out, err := e.run(ctx, commandTimeout, e.argsOf(e.step.Text, stage.Outside)...)
	if err != nil {
		return err
	}

	times := len(e.patternFor(stage.Outside).FindAllString(out.Stdout+out.Stderr, -1))
	if times > e.step.Number {
		return fmt.Errorf("it does so %d times:\n%s", times, out.Stdout+out.Stderr)
	}
	return nil
}

// status returns that of the broker or the twin which the step means by a node id.
func (e expecter) status(id int) stage.Status {
	if e.step.Who == story.WhoTwins {
		return e.stage.TwinStatus(id)
	}
	return e.stage.Status(id)
}

func (e expecter) logs(ctx context.Context) error {
	return e.forEach(func(id int) error {
		return poll(ctx, soon(), func() error { return e.find(e.status(id).Log, id) })
	})
}

func (e expecter) exits(ctx context.Context) error {
	return e.forEach(func(id int) error {
		return poll(ctx, soon(), func() error {
			status := e.status(id)
			if status.IsRunning {
				return fmt.Errorf("it still runs; its log ends with: %s", endOf(status.Log))
			}
			return e.find(status.Log, id)
		})
	})
}

func (e expecter) allRun(context.Context) error {
	return e.forEach(func(id int) error {
		status := e.status(id)
		if !status.IsRunning {
			return fmt.Errorf("it has exited; its log ends with: %s", endOf(status.Log))
		}
		return nil
	})
}

func (e expecter) allWait(ctx context.Context) error {
	err := errors.Join(sleep(ctx, holdTime), e.allRun(ctx))
	if err != nil {
		return err
	}

	return e.forEach(func(id int) error {
		if e.status(id).IsReady {
			return errors.New("it is ready")
		}
		return nil
	})
}

func (e expecter) untouched(context.Context) error { return e.forEach(e.stage.CheckCopy) }

// identities returns the incarnation of each disk in service.
func (e expecter) identities() (map[int]string, error) {
	all := map[int]string{}
	for _, id := range ask(e.player, (*world).serving) {
		path := filepath.Join(e.stage.Addresses(id).DataDir, "node.json")
		text, err := stage.ReadFile(e.stage.Files(id), path)
		if err != nil {
			return nil, err
		}

		var node struct{ Incarnation string }
		err = json.Unmarshal(text, &node)
		if err != nil || node.Incarnation == "" {
			return nil, errors.Join(fmt.Errorf("node.json of node %d has no incarnation", id), err)
		}
		all[id] = node.Incarnation
	}
	return all, nil
}

func (e expecter) noteIdentities(context.Context) (err error) {
	e.notes.identities, err = e.identities()
	return err
}

func (e expecter) sameIdentities(context.Context) error {
	now, err := e.identities()
	if err == nil && !maps.Equal(now, e.notes.identities) {
		return fmt.Errorf("the disks had the incarnations %v, and now have %v", e.notes.identities, now)
	}
	return err
}

func (e expecter) metrics(ctx context.Context) error {
	return poll(ctx, time.Now().Add(metricsLimit), func() error {
		var pages strings.Builder
		err := e.forEach(func(id int) error {
			page, err := e.stage.Metrics(ctx, id)
			pages.WriteString(page)
			return err
		})
		if err == nil {
			err = compareMetrics(e.step.Text, pages.String())
		}

		if err != nil {
			return errors.Join(err, sleep(ctx, commandPause))
		}
		return nil
	})
}

// compareMetrics returns an error unless a comparison holds for pages of metrics.
func compareMetrics(comparison, pages string) error {
	larger, smaller, isAtLeast := strings.Cut(comparison, " >= ")
	if !isAtLeast {
		smaller, larger, _ = strings.Cut(comparison, " <= ")
	}

	low, lowErr := evaluate(smaller, pages)
	high, highErr := evaluate(larger, pages)
	err := errors.Join(lowErr, highErr)
	if err == nil && low > high {
		return fmt.Errorf("%g is above %g", low, high)
	}
	return err
}

// evaluate returns the product of some numbers and names. A name stands for the sum of its samples.
func evaluate(term, pages string) (float64, error) {
	product := 1.0
	for factor := range strings.SplitSeq(term, " * ") {
		value, err := strconv.ParseFloat(factor, 64)
		if err != nil {
			value, err = sumOf(factor, pages)
		}
		if err != nil {
			return 0, err
		}
		product *= value
	}
	return product, nil
}

func sumOf(name, pages string) (sum float64, err error) {
	pattern, err := regexp.Compile(`(?m)^millrace_` + name + `\b.* (\S+)$`)
	if err != nil {
		return 0, err
	}

	samples := pattern.FindAllStringSubmatch(pages, -1)
	if name == "" || len(samples) == 0 {
		return 0, fmt.Errorf("there is no metric %q", name)
	}

	for _, sample := range samples {
		value, err := strconv.ParseFloat(sample[len(sample)-1], 64)
		if err != nil {
			return 0, err
		}
		sum += value
	}
	return sum, nil
}
