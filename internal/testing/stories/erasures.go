package stories

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	sdk "github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/erasetest"
	"github.com/millrace/millrace/internal/testing/stories/story"
)

// The topics of the load of erasures. The tombstones of the profiles outlast any story, and those of the sessions do not.
const (
	visitsTopic   = "people.visits"
	profilesTopic = "people.profiles"
	sessionsTopic = "people.sessions"

	// cleanWithin is how long the brokers may take to erase once the operator has ended all faults.
	cleanWithin = 150 * time.Second
	// judgePause is long, since each judgment reads all topics and files.
	judgePause = 10 * time.Second
)

var erasedTopics = []struct {
	name     string
	settings []string
}{
	{visitsTopic, nil},
	{profilesTopic, []string{"cleanup.policy=compact", "delete.retention.ms=3650d"}},
	{sessionsTopic, []string{"millrace.keyed=true", "delete.retention.ms=1000ms"}},
}

// personalValue finds in a file the number of the person whose record it has.
var personalValue = regexp.MustCompile(`personal<(\d+)>`)

// A personalFate is what has become of a person's records.
type personalFate int

const (
	// unwritten says that a write has failed, and inDoubt that the command has.
	unwritten personalFate = iota
	kept
	inDoubt
	erased
)

// An erasureLoad writes the records of one person after another, and has the command erase some earlier ones.
type erasureLoad struct {
	player *player
	faults *durability.Faults
	pause  time.Duration

	stop    context.CancelFunc
	working sync.WaitGroup

	// Only work uses these until it has ended. people has their fates by their numbers, and returned those who have
	// a visit from after their erasure.
	people   []personalFate
	returned map[int]bool
}

func (p *player) startErasures(ctx context.Context, step story.Step, faults *durability.Faults) (load, error) {
	for _, topic := range erasedTopics {
		// The search of the files inflates nothing.
		err := p.createLastingTopic(ctx, topic.name, 1, append(topic.settings, "millrace.compression=none")...)
		if err != nil {
			return nil, err
		}
	}

	c, err := p.openSDK(ctx, p.dialForLoad, sdk.WithKgo(kgo.ProducerBatchCompression(kgo.NoCompression())))
	if err != nil {
		return nil, err
	}

	l := &erasureLoad{player: p, faults: faults, pause: step.Duration, returned: map[int]bool{}}
	var working context.Context
	working, l.stop = context.WithCancel(context.Background())

	l.working.Go(func() {
		defer c.Close()
		l.work(working, c)
	})
	return l, nil
}

func personKey(number int) string { return fmt.Sprintf("person-%d.", number) }

// work adds three people in each pause, and erases one of them. It also erases one of the pause before, whose segment
// has been rewritten by then.
func (l *erasureLoad) work(ctx context.Context, c *sdk.Client) {
	const peoplePerPause = 3

	for sleep(ctx, l.pause) == nil {
		first := len(l.people)
		for range peoplePerPause {
			l.addPerson(ctx, c)
		}

		if chosen := first - 1; chosen >= 0 {
			l.erase(ctx, c, chosen)
		}
		l.erase(ctx, c, first)
	}
}

func (l *erasureLoad) addPerson(ctx context.Context, c *sdk.Client) {
	number := len(l.people)
	state := kept
	for _, topic := range erasedTopics {
		if state == kept && !l.write(ctx, c, topic.name, number, fmt.Sprintf("personal<%d>", number)) {
			state = unwritten
		}
	}
	l.people = append(l.people, state)
}

// write reports whether a record was acknowledged.
func (l *erasureLoad) write(ctx context.Context, c *sdk.Client, topic string, number int, value string) bool {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()

	key := func(string) string { return personKey(number) }
	_, err := sdk.NewTopic(c, topic, sdk.String(), key).Send(ctx, value)
	return err == nil
}

// erase runs the command for a person, who then comes back for a visit.
func (l *erasureLoad) erase(ctx context.Context, c *sdk.Client, number int) {
	if l.people[number] != kept || ctx.Err() != nil {
		return
	}

	// The command waits for the leaders without a limit, and an operator would interrupt it.
	limited, cancel := context.WithTimeout(ctx, 2*commandTimeout)
	defer cancel()

	l.people[number] = inDoubt
	_, err := l.player.run(limited, commandTimeout, "erase", "people.*", "--key", personKey(number), "-y")
	if err != nil {
		l.player.logf("    %v", err)
		return
	}

	l.people[number] = erased
	l.returned[number] = l.write(ctx, c, visitsTopic, number, "later")
}

// await has nothing to wait for, since an erasure may rightly wait for an absent broker.
func (*erasureLoad) await(context.Context) error { return nil }

// finish requires that the erased people soon are in no topic and in no file, and that nothing else is gone.
func (l *erasureLoad) finish(ctx context.Context) error {
	l.Close()

	c, err := l.player.openSDK(ctx, l.player.stage.Dial)
	if err != nil {
		return err
	}
	defer c.Close()

	deadline := time.Now().Add(cleanWithin)
	for {
		fault := l.judge(ctx, c)
		if fault == nil || ctx.Err() != nil {
			return ctx.Err()
		}
		if time.Now().After(deadline) {
			l.faults.Add(durability.ER, "%v", fault)
			return nil
		}

		err := sleep(ctx, judgePause)
		if err != nil {
			return err
		}
	}
}

// judge returns the first thing that is wrong now.
func (l *erasureLoad) judge(ctx context.Context, c *sdk.Client) error {
	for _, topic := range erasedTopics {
		if err := l.judgeTopic(ctx, c, topic.name); err != nil {
			return fmt.Errorf("%s: %w", topic.name, err)
		}
	}
	return l.judgeFiles()
}

// remains is what a topic has of a person.
type remains struct{ value, tombstone, later bool }

// judgeTopic returns the first person of whom a topic has too much or too little.
func (l *erasureLoad) judgeTopic(ctx context.Context, c *sdk.Client, topic string) error {
	found := map[string]remains{}
	err := readCommitted(ctx, c, topic, func(r *sdk.Record) error {
		has := found[string(r.Key)]
		has.value = has.value || personalValue.Match(r.Value)
		has.tombstone = has.tombstone || r.Value == nil
		has.later = has.later || string(r.Value) == "later"
		found[string(r.Key)] = has
		return nil
	})
	if err != nil {
		return err
	}

	for number := range l.people {
		if err := l.judgePerson(topic, number, found[personKey(number)]); err != nil {
			return fmt.Errorf("person %d: %w", number, err)
		}
	}
	return nil
}

func (l *erasureLoad) judgePerson(topic string, number int, has remains) error {
	// After a jump of the clocks nothing expires for a while.
	text := l.player.text
	hasSteadyClocks := !text.Has(story.Skip) && !text.Has(story.SetClock)

	switch state := l.people[number]; {
	case state == kept && (!has.value || has.tombstone):
		return errors.New("nobody has chosen the record, and it is gone")
	case state != erased:
		return nil
	case has.value:
		return errors.New("the erased record is still there")
	case topic == visitsTopic && l.returned[number] && !has.later:
		return errors.New("the record from after the erasure is gone")
	case topic == profilesTopic && !has.tombstone:
		return errors.New("the tombstone is gone before its time")
	case topic == sessionsTopic && has.tombstone && hasSteadyClocks:
		return errors.New("the tombstone still has the key")
	}
	return nil
}

// judgeFiles returns the first file of a running broker that has a record of an erased person.
func (l *erasureLoad) judgeFiles() error {
	for _, id := range ask(l.player, (*world).running) {
		paths, err := erasetest.SearchFiles(l.player.stage.Files(id), l.player.stage.Addresses(id).DataDir, personalValue)
		if err != nil {
			return fmt.Errorf("search the files of broker %d: %w", id, err)
		}

		for number, state := range l.people {
			if path, isThere := paths[strconv.Itoa(number)]; isThere && state == erased {
				return fmt.Errorf("broker %d has the erased person %d in %s", id, number, path)
			}
		}
	}
	return nil
}

// Close ends the writes and the commands.
func (l *erasureLoad) Close() {
	l.stop()
	l.working.Wait()
}

// String counts the people by their fates.
func (l *erasureLoad) String() string {
	counts := map[personalFate]int{}
	for _, state := range l.people {
		counts[state]++
	}
	return fmt.Sprintf("%d people were erased, %d kept, and %d are in doubt", counts[erased], counts[kept], counts[inDoubt])
}
