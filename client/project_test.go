package client_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
)

// wordCount is a projection that counts how often each value of a topic occurs.
type wordCount struct {
	t             *testing.T
	client        *client.Client
	source, table string
	group         string
	// sentAt is the timestamp of the records of sendAgain.
	sentAt time.Time
}

type (
	word   = *client.Message[string]
	counts = *client.Rows[int]
)

func countWord(_ context.Context, m word, rows counts) error {
	n, _ := rows.Get(m.Value)
	rows.Put(m.Value, n+1)
	return nil
}

// newWordCount creates the source, and leaves the table to the projection.
func newWordCount(t *testing.T, partitions int, options ...client.Option) *wordCount {
	t.Parallel()
	quiet := new(warnings)
	c := open(t, append([]client.Option{quickGroups, quiet.option()}, options...)...)

	source := newTopic(t, c, partitions)
	return &wordCount{t: t, client: c, source: source, table: source + ".counts", group: source + ".group"}
}

// through returns the same projection in another program.
func (p wordCount) through(c *client.Client) *wordCount {
	p.client = c
	return &p
}

func (p *wordCount) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// send produces words, each with itself as the key.
func (p *wordCount) send(words string) {
	p.t.Helper()
	for w := range strings.FieldsSeq(words) {
		p.must(p.client.Produce(limited(p.t), &client.Record{Topic: p.source, Key: []byte(w), Value: []byte(w)}))
	}
}

func (p *wordCount) topics() (*client.TypedTopic[string], *client.TypedTopic[int]) {
	return client.NewTopic(p.client, p.source, client.String(), nil), client.NewTopic(p.client, p.table, client.JSON[int](), nil)
}

func (p *wordCount) run(ctx context.Context, fold func(context.Context, word, counts) error, options ...client.RunOption) error {
	source, table := p.topics()
	return client.Project(ctx, source, table, fold, append([]client.RunOption{client.Group(p.group)}, options...)...)
}

// start runs an instance until stop is called, which fails the test if the instance has failed.
func (p *wordCount) start(fold func(context.Context, word, counts) error, options ...client.RunOption) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	result := make(chan error, 1)
	go func() { result <- p.run(ctx, fold, options...) }()

	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-result; err != nil {
			p.t.Errorf("the projection has failed: %v", err)
		}
	})
	p.t.Cleanup(stop)
	return stop
}

// catchUp runs an instance until the table has these rows.
func (p *wordCount) catchUp(want map[string]int, options ...client.RunOption) {
	p.t.Helper()
	defer p.start(countWord, options...)()
	p.await(want)
}

// rows returns the table as its readers see it, or nil while it does not exist.
func (p *wordCount) rows() map[string]int {
	p.t.Helper()
	_, topic := p.topics()
	table, err := topic.Table(limited(p.t))
	if errors.Is(err, client.ErrUnknownTopic) {
		return nil
	}
	p.must(err)
	defer table.Close()

	rows, err := table.Snapshot()
	p.must(err)
	return rows
}

func (p *wordCount) await(want map[string]int) {
	p.t.Helper()
	ctx := limited(p.t)
	for got := p.rows(); got == nil || !maps.Equal(got, want); got = p.rows() {
		if ctx.Err() != nil {
			p.t.Fatalf("the table has %v, want %v", got, want)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// wantStop runs an instance, which must end with an error that has these words.
func (p *wordCount) wantStop(fold func(context.Context, word, counts) error, words string, options ...client.RunOption) error {
	p.t.Helper()
	err := p.run(limited(p.t), fold, options...)
	if err == nil || !strings.Contains(err.Error(), words) {
		p.t.Fatalf("got %v, want an error with %q", err, words)
	}
	return err
}

// recreateSource replaces the source with an empty topic that has the origin of a restored copy.
func (p *wordCount) recreateSource(partitions int) {
	old, err := p.client.Admin().Describe(limited(p.t), p.source)
	p.must(err)

	p.replaceSource(client.TopicSpec{Name: p.source, Partitions: partitions, Configs: map[string]string{"millrace.origin.id": old.ID}})
}

func (p *wordCount) replaceSource(spec client.TopicSpec) {
	p.must(p.client.Admin().Delete(limited(p.t), p.source))
	p.must(p.client.Admin().Create(limited(p.t), spec))
	p.client = open(p.t, quickGroups)
}

func (p *wordCount) trim(topic string, offset int64) {
	before := kadm.Offsets{}
	before.Add(kadm.Offset{Topic: topic, At: offset})
	trimmed, err := p.client.Admin().Kadm().DeleteRecords(limited(p.t), before)
	p.must(errors.Join(err, trimmed.Error()))
}

func TestAProjectionCountsEachCommittedRecordOnce(t *testing.T) {
	p := newWordCount(t, 3)
	p.send("a b a")

	tr := transactor(t, p.client, p.source)
	mustTransact(t, tr, sending(p.client, p.source, "c", nil))
	wantOutcome(t, tr.Transact(limited(t), sending(p.client, p.source, "aborted", errChangedMind)), client.ErrAborted)
	p.catchUp(map[string]int{"a": 2, "b": 1, "c": 1})

	p.send("b")
	p.must(p.client.Produce(limited(t), &client.Record{Topic: p.source, Value: []byte{}}))
	p.catchUp(map[string]int{"a": 2, "b": 2, "c": 1, "": 1})

	configs, err := p.client.Admin().Configs(limited(t), p.table)
	if err != nil || configs["segment.ms"] != "3600000" {
		t.Errorf("the table has segment.ms=%s (%v), so it is not compacted each hour", configs["segment.ms"], err)
	}
}

func TestAProjectionReadsAllItsSourcesAndTheirNewPartitions(t *testing.T) {
	p := newWordCount(t, 1)
	second := *p
	second.source = newTopic(t, p.client, 1)

	p.send("a")
	second.send("a b")
	p.catchUp(map[string]int{"a": 2, "b": 1}, client.Topics(second.source))

	p.must(p.client.Admin().Grow(limited(t), p.source, 4))
	p.client = open(t, quickGroups)
	p.send("c d e f")
	p.catchUp(map[string]int{"a": 2, "b": 1, "c": 1, "d": 1, "e": 1, "f": 1}, client.Topics(second.source))

	p.wantStop(countWord, "holds the records of")
}

func TestAFailedAttemptOfAProjectionLeavesNoTrace(t *testing.T) {
	p := newWordCount(t, 1)
	out, dead := newTopic(t, p.client, 1), newTopic(t, p.client, 1)
	p.send("a flaky panics bad a")

	stop := p.start(func(ctx context.Context, m word, rows counts) error {
		p.must(countWord(ctx, m, rows))
		if err := p.client.Produce(ctx, &client.Record{Topic: out, Value: []byte(m.Value)}); err != nil {
			return err
		}

		switch isFirst := client.Attempt(ctx) == 1; {
		case m.Value == "flaky" && isFirst:
			rows.Delete("a")
			return errChangedMind
		case m.Value == "panics" && isFirst:
			panic("once")
		case m.Value == "bad":
			return errChangedMind
		}
		return nil
	}, quickRetry, client.DeadLetter(dead))

	p.await(map[string]int{"a": 2, "flaky": 1, "panics": 1})
	stop()
	wantLines(t, readAll(t, p.client, out), "a", "flaky", "panics", "a")
	wantLines(t, readAll(t, p.client, dead), "bad")
}

func TestABatchThatFailsForGoodIsFoldedOneRecordAtATime(t *testing.T) {
	p := newWordCount(t, 1)
	p.send("a b a bad a")

	var sizes []int
	countWords := func(ctx context.Context, words []word, rows counts) error {
		sizes = append(sizes, len(words))
		for _, m := range words {
			if m.Value == "bad" {
				return client.Permanent(errors.New("a bad word"))
			}
			p.must(countWord(ctx, m, rows))
		}
		return nil
	}

	source, table := p.topics()
	err := client.ProjectBatches(limited(t), source, table, countWords, client.Group(p.group))
	if failed, ok := errors.AsType[*client.HandlerError](err); !ok || failed.Record.Offset != 3 {
		t.Fatalf("got %v, want a failure at offset 3", err)
	}
	if want := []int{5, 1, 1, 1, 1}; !slices.Equal(sizes, want) {
		t.Errorf("the batches have the sizes %v, want %v", sizes, want)
	}

	p.await(map[string]int{"a": 2, "b": 1})
	p.catchUp(map[string]int{"a": 3, "b": 1, "bad": 1})
}

func TestARecordThatKeepsFailingHoldsBackOnlyLaterOnes(t *testing.T) {
	p := newWordCount(t, 1)
	p.send("a stuck b")

	var isMended atomic.Bool
	p.start(func(ctx context.Context, m word, rows counts) error {
		if m.Value == "stuck" && !isMended.Load() {
			return errChangedMind
		}
		return countWord(ctx, m, rows)
	}, quickRetry)

	p.await(map[string]int{"a": 1})
	isMended.Store(true)
	p.await(map[string]int{"a": 1, "stuck": 1, "b": 1})
}

func TestAProjectionStopsAtWhatItCannotCount(t *testing.T) {
	for name, c := range map[string]struct {
		fold    func(*wordCount, context.Context, counts) error
		options []client.RunOption
		want    string
	}{
		"a permanent error": {
			fold: func(*wordCount, context.Context, counts) error { return client.Permanent(context.DeadlineExceeded) },
			want: "partition 0 offset 1",
		},
		"a large row": {
			fold: func(_ *wordCount, _ context.Context, rows counts) error {
				rows.Put(strings.Repeat("k", 2<<20), 1)
				return nil
			},
			want: "max.message.bytes",
		},
		"a full table": {
			fold: func(_ *wordCount, _ context.Context, rows counts) error {
				rows.Put(strings.Repeat("k", 1000), 1)
				return nil
			},
			options: []client.RunOption{client.TableMaxBytes(1000)},
			want:    "raise TableMaxBytes",
		},
		"a send to the table": {
			fold: func(p *wordCount, ctx context.Context, _ counts) error {
				return p.client.Produce(ctx, &client.Record{Topic: p.table, Key: []byte("k"), Value: []byte("1")})
			},
			want: "use Rows.Put",
		},
	} {
		t.Run(strings.ReplaceAll(name, " ", "-"), func(t *testing.T) {
			p := newWordCount(t, 1)
			p.send("a odd b")

			p.wantStop(func(ctx context.Context, m word, rows counts) error {
				if m.Value == "odd" {
					return c.fold(p, ctx, rows)
				}
				return countWord(ctx, m, rows)
			}, c.want, c.options...)

			p.await(map[string]int{"a": 1})
			p.catchUp(map[string]int{"a": 1, "odd": 1, "b": 1})
		})
	}
}

func TestRowsThatTheCodecCannotHandleAreNeverTakenForZero(t *testing.T) {
	p := newWordCount(t, 1)
	dead := newTopic(t, p.client, 1)
	p.send("a")
	p.catchUp(map[string]int{"a": 1})
	p.send("a")

	source, _ := p.topics()
	group := client.Group(p.group)

	err := client.Project(limited(t), source, client.NewTopic(p.client, p.table, client.JSON[[]string](), nil),
		func(_ context.Context, m word, rows *client.Rows[[]string]) error {
			list, _ := rows.Get(m.Value)
			rows.Put(m.Value, append(list, m.Value))
			return nil
		}, group, client.DeadLetter(dead))
	if err == nil || !strings.Contains(err.Error(), "cannot decode one of its rows") {
		t.Errorf("with another type of rows: %v", err)
	}

	err = client.Project(limited(t), source, client.NewTopic(p.client, p.table, client.JSON[float64](), nil),
		func(_ context.Context, m word, rows *client.Rows[float64]) error {
			rows.Put(m.Value, math.NaN())
			return nil
		}, group)
	if !errors.As(err, new(*client.HandlerError)) {
		t.Errorf("with a row that is no JSON: %v", err)
	}

	p.catchUp(map[string]int{"a": 2})
	wantLines(t, readAll(t, p.client, dead))
}

func TestOneInstanceOfAProjectionWorksAndAnotherTakesOver(t *testing.T) {
	p := newWordCount(t, 4)
	var calls [2]atomic.Int64
	instance := func(i int, options ...client.RunOption) (stop func()) {
		return p.start(func(ctx context.Context, m word, rows counts) error {
			calls[i].Add(1)
			return countWord(ctx, m, rows)
		}, options...)
	}

	stopFirst := instance(0)
	p.send("a")
	p.await(map[string]int{"a": 1})

	var standby client.Control
	instance(1, client.ControlledBy(&standby))
	p.must(reachesState(t, &standby, client.StateRunning))
	p.send("a b c d")
	p.await(map[string]int{"a": 2, "b": 1, "c": 1, "d": 1})

	stopFirst()
	p.send("b")
	p.await(map[string]int{"a": 2, "b": 2, "c": 1, "d": 1})

	if first, second := calls[0].Load(), calls[1].Load(); first != 5 || second != 1 {
		t.Errorf("the instances had %d and %d records, want 5 and 1", first, second)
	}
}

// The first instance hangs in its function, with a row that it has read, while the second goes on.
func TestAFrozenInstanceOfAProjectionCommitsNothingStale(t *testing.T) {
	p := newWordCount(t, 1)
	var isFrozen atomic.Bool
	frozen, thaw := context.WithCancel(limited(t))
	defer thaw()
	freeze := sync.OnceFunc(func() {
		isFrozen.Store(true)
		<-frozen.Done()
	})

	// Its heartbeats are so rare that it does not hear of its removal.
	sleeper := p.through(open(t, new(warnings).option()))
	sleeper.start(func(ctx context.Context, m word, rows counts) error {
		defer freeze()
		return countWord(ctx, m, rows)
	})
	p.send("a")
	waitUntil(t, "the first instance hangs", isFrozen.Load)

	expel(t, p.client, p.group)
	stopSecond := p.start(countWord)
	p.send("a a")
	p.await(map[string]int{"a": 3})

	thaw()
	stopSecond()
	p.send("b")
	p.await(map[string]int{"a": 3, "b": 1})
}

func TestAProjectionThatIsStoppedAsItIsDeposedHasNotFailed(t *testing.T) {
	p := newWordCount(t, 1)
	p.send("a")

	ctx, stop := context.WithCancel(limited(t))
	defer stop()
	p.must(p.run(ctx, func(term context.Context, _ word, _ counts) error {
		expel(t, p.client, p.group)
		<-term.Done()
		stop()
		return term.Err()
	}))

	p.catchUp(map[string]int{"a": 1})
}

func TestADeposedCandidateLeavesItsGroup(t *testing.T) {
	p := newWordCount(t, 1)
	candidate, err := p.client.Stand(limited(t), client.Topics(p.source), client.Group(p.group))
	p.must(err)
	defer candidate.Close()

	term, cancel := candidate.Term(limited(t))
	defer cancel()
	<-candidate.Elected()
	expel(t, p.client, p.group)
	<-term.Done()
	if !errors.Is(context.Cause(term), client.ErrLostPartitions) {
		t.Fatalf("the term has ended with %v", context.Cause(term))
	}

	// A member that stays would have joined again by now.
	time.Sleep(time.Second)
	p.send("a")
	p.catchUp(map[string]int{"a": 1})
}

func TestAProjectionWithCommitsOfUnknownOutcome(t *testing.T) {
	// Every second commit becomes an abort, and no response tells what has happened.
	const commitFromEnd, codeFromEnd = 2, 13
	var ends atomic.Int64
	inDoubt := wire{
		rewriteRequest: func(key kmsg.Key, request []byte) {
			if key == kmsg.EndTxn && ends.Add(1)%2 == 1 {
				request[len(request)-commitFromEnd] = 0
			}
		},
		rewrite: func(key kmsg.Key, response []byte) {
			if key == kmsg.EndTxn && len(response) > codeFromEnd {
				binary.BigEndian.PutUint16(response[len(response)-codeFromEnd:], uint16(kerr.UnknownServerError.Code))
			}
		},
	}

	p := newWordCount(t, 1, inDoubt.option())
	out := newTopic(t, p.client, 1)
	p.start(func(ctx context.Context, m word, rows counts) error {
		p.must(countWord(ctx, m, rows))
		n, _ := rows.Get(m.Value)
		return p.client.Produce(ctx, &client.Record{Topic: out, Value: fmt.Append(nil, n)})
	})

	for n := 1; n <= 2; n++ {
		p.send("a")
		p.await(map[string]int{"a": n})
	}
	awaitEnd(t, p.client, out, 8)
	wantLines(t, readAll(t, p.client, out), "1", "2")
}

func TestTheGroupOfAProjectionHasOnlyACopyOfItsPosition(t *testing.T) {
	var seeks atomic.Int64
	p := newWordCount(t, 1, client.WithHooks(client.Hooks{Projected: func(e client.ProjectionEvent) {
		if e.IgnoredSeek {
			seeks.Add(1)
		}
	}}))

	p.send("a a")
	p.catchUp(map[string]int{"a": 2})
	if at := groupOffset(t, p.client, p.group); at != 2 {
		t.Errorf("the group is at offset %d, want 2", at)
	}

	_, err := p.client.Admin().Seek(limited(t), p.group, client.Start())
	p.must(err)
	p.send("b")
	p.catchUp(map[string]int{"a": 2, "b": 1})

	p.must(p.client.Admin().DeleteGroups(limited(t), p.group))
	p.send("c")
	p.catchUp(map[string]int{"a": 2, "b": 1, "c": 1})

	if at := groupOffset(t, p.client, p.group); at != 4 || seeks.Load() != 1 {
		t.Errorf("the group is at offset %d after %d reported seeks, want 4 after one", at, seeks.Load())
	}
}

func TestAProjectionStopsRatherThanCountWrongly(t *testing.T) {
	for name, c := range map[string]struct {
		damage func(*wordCount)
		want   string
	}{
		"records were deleted unread": {
			damage: func(p *wordCount) {
				p.send("c d")
				p.trim(p.source, 3)
			},
			want: "deleted the offsets 2 to 2",
		},
		"a copy of the source is shorter": {
			damage: func(p *wordCount) { p.recreateSource(1) },
			want:   "ends at offset 0",
		},
		"a copy of the source has the same values at other times": {
			damage: func(p *wordCount) {
				p.recreateSource(1)
				p.send("a b c")
			},
			want: "another record at offset 1",
		},
		"the table was deleted": {
			damage: func(p *wordCount) { p.must(p.client.Admin().Delete(limited(p.t), p.table)) },
			want:   "millrace group delete",
		},
		"the table has lost a row": {
			damage: func(p *wordCount) {
				policy := client.TopicResource(p.table)
				p.must(p.client.Admin().AlterConfigs(limited(p.t), policy, client.SetConfig("cleanup.policy", "compact,delete")))
				p.trim(p.table, 1)
				p.must(p.client.Admin().AlterConfigs(limited(p.t), policy, client.SetConfig("cleanup.policy", "compact")))
			},
			want: "has lost records",
		},
		"a row was deleted": {
			damage: func(p *wordCount) {
				p.must(p.client.Produce(limited(p.t), &client.Record{Topic: p.table, Key: []byte("a")}))
			},
			want: "another producer has changed a row",
		},
		"the table expires": {
			damage: func(p *wordCount) {
				p.must(p.client.Admin().AlterConfigs(limited(p.t), client.TopicResource(p.table), client.SetConfig("cleanup.policy", "compact,delete")))
			},
			want: "retention would delete rows",
		},
		"the table has grown": {
			damage: func(p *wordCount) { p.must(p.client.Admin().Grow(limited(p.t), p.table, 2)) },
			want:   "a table needs one",
		},
	} {
		t.Run(strings.ReplaceAll(name, " ", "-"), func(t *testing.T) {
			p := newWordCount(t, 1)
			p.send("a b")
			p.catchUp(map[string]int{"a": 1, "b": 1})

			c.damage(p)
			p.wantStop(countWord, c.want)

			if err := p.check(); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("the check says %v, want an error with %q", err, c.want)
			}
		})
	}
}

func TestAProjectionStopsAtRecordsThatWereCompactedUnread(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t, millracetest.Setting("log.cleaner.backoff.ms", "10"), millracetest.Setting("millrace.cleaner.horizon.interval.ms", "10"))
	cluster.CreateTopic("words", 1, "cleanup.policy=compact", "max.compaction.lag.ms=1")
	p := &wordCount{t: t, client: cluster.Client(quickGroups, new(warnings).option()), source: "words", table: "counts", group: "counter"}

	sendAndCompact := func(words string, left int) {
		p.send(words)
		waitUntil(t, "the source is compacted", func() bool { return len(readAll(t, p.client, p.source)) == left })
	}

	// A new table begins with what the source has.
	sendAndCompact("a a b", 2)
	p.catchUp(map[string]int{"a": 1, "b": 1})

	sendAndCompact("c c d", 4)
	p.wantStop(countWord, "compaction has removed offset 3")
	p.catchUp(map[string]int{"a": 1, "b": 1, "c": 1, "d": 1}, client.AllowCompaction())
}

func TestAProjectionRefusesAGroupWhoseCoordinatorAssigns(t *testing.T) {
	p := newWordCount(t, 2)
	p.send("a")

	consumer := subscribe(t, p.client, client.Topics(p.source), client.Group(p.group), client.ConsumerProtocol())
	for _, err := range consumer.Records(limited(t)) {
		p.must(err)
		p.wantStop(countWord, "give the projection a group of its own")
		break
	}
}

func TestAProjectionNeverAdvisesToCompactAnotherTopic(t *testing.T) {
	p := newWordCount(t, 1)
	p.table = newTopic(t, p.client, 1)
	p.wantStop(countWord, "name a topic that does not exist")
}

func TestAProjectionStartsOverAsItsErrorSays(t *testing.T) {
	p := newWordCount(t, 1)
	p.send("a b")
	p.catchUp(map[string]int{"a": 1, "b": 1})
	p.wantStop(countWord, fmt.Sprintf("millrace topic delete %s && millrace group delete %s", p.table, p.group), client.Version("2"))

	p.trim(p.source, 1)
	p.must(p.client.Admin().Delete(limited(t), p.table))
	p.must(p.client.Admin().DeleteGroups(limited(t), p.group))
	p.catchUp(map[string]int{"b": 1}, client.Version("2"))
}

func TestAnotherProducerOfATableIsNoticed(t *testing.T) {
	p := newWordCount(t, 1)
	_, table := p.topics()

	ended := make(chan error)
	go func() { ended <- p.run(limited(t), countWord) }()
	p.send("a b")
	p.await(map[string]int{"a": 1, "b": 1})

	_, err := table.Send(limited(t), 100, client.WithKey("a"))
	p.must(err)
	p.send("b")
	if err := <-ended; err == nil || !strings.Contains(err.Error(), "another producer has changed a row") {
		t.Fatalf("after a foreign row: %v", err)
	}
	p.await(map[string]int{"a": 100, "b": 1})
}

func TestAProjectionRefusesWhatIsNotItsOwn(t *testing.T) {
	p := newWordCount(t, 1)
	p.start(countWord)
	p.send("a")
	p.await(map[string]int{"a": 1})

	otherGroup := *p
	otherGroup.group += "2"
	otherGroup.wantStop(countWord, "writes this table")

	inUse := otherGroup
	inUse.table += "2"
	p.must(p.client.Admin().Create(limited(t), client.TopicSpec{Name: inUse.table, Partitions: 1, Configs: map[string]string{"cleanup.policy": "compact"}}))
	p.must(p.client.Produce(limited(t), &client.Record{Topic: inUse.table, Key: []byte("k"), Value: []byte("1")}))
	inUse.wantStop(countWord, "no projection has written")

	// One of the two would never be elected.
	sameGroup := *p
	sameGroup.table += "3"
	sameGroup.wantStop(countWord, "a group of its own")

	err := p.client.Run(limited(t), succeed, client.Topics(p.source), client.Group(p.group))
	if !errors.Is(err, kerr.InconsistentGroupProtocol) {
		t.Errorf("a Run in the projection's group: %v", err)
	}
}

func TestAProjectionMayAcceptAnEarlierVersion(t *testing.T) {
	p := newWordCount(t, 1)
	p.send("a")
	p.catchUp(map[string]int{"a": 1}, client.Version("1"))

	source, table := p.topics()
	if err := client.CheckProjection(limited(t), source, table, client.Group(p.group), client.Version("2")); err == nil {
		t.Error("the check accepts another version")
	}

	p.send("a")
	p.catchUp(map[string]int{"a": 2}, client.Version("2"), client.AcceptVersion(func(stored string) error {
		if stored != "1" {
			return errChangedMind
		}
		return nil
	}))
	p.wantStop(countWord, `its rows are of version "2"`, client.Version("1"))
}

func TestAProjectionKeepsItsPositionWithoutRows(t *testing.T) {
	p := newWordCount(t, 1)
	p.send("a b")
	p.catchUp(map[string]int{"a": 1, "b": 1})

	stop := p.start(countWord, client.Periodically(time.Hour, func(_ context.Context, rows counts) error {
		for key := range rows.Keys() {
			rows.Delete(key)
		}
		return nil
	}))
	p.await(map[string]int{})
	stop()

	p.send("c")
	p.catchUp(map[string]int{"c": 1})
}

func TestANewTableBeginsWhereFromSays(t *testing.T) {
	p := newWordCount(t, 1)
	p.send("old")

	stop := p.start(countWord, client.From(client.End()))
	waitUntil(t, "the beginning is stored", func() bool { return groupOffset(t, p.client, p.group) == 1 })
	stop()

	p.send("new")
	p.catchUp(map[string]int{"new": 1}, client.From(client.End()))
}

func TestAPausedProjectionFoldsNothing(t *testing.T) {
	p := newWordCount(t, 1)
	var control client.Control
	control.Pause()

	p.send("a")
	p.start(countWord, client.ControlledBy(&control))
	p.must(reachesState(t, &control, client.StatePaused))
	time.Sleep(300 * time.Millisecond)
	p.await(map[string]int{})

	control.Resume()
	p.await(map[string]int{"a": 1})
}

func TestProjectReportsAllWrongOptionsAtOnce(t *testing.T) {
	p := newWordCount(t, 1)
	p.group = ""
	p.table = p.source

	err := p.wantStop(nil, "the function is nil", client.ByKey(2), client.ReadUncommitted(), client.Until(client.End()), client.TableMaxBytes(0),
		client.Periodically(time.Second, func(context.Context, *client.Rows[string]) error { return nil }))
	for _, words := range []string{"needs Group", "also a source", "ByKey cannot", "ReadUncommitted cannot", "Until cannot", "more than 0", "Rows[int]"} {
		if !strings.Contains(err.Error(), words) {
			t.Errorf("%q is not in: %v", words, err)
		}
	}

	err = p.client.Run(limited(t), succeed, client.Topics(p.source), client.Version("1"))
	if err == nil || !strings.Contains(err.Error(), "Version is an option of Project") {
		t.Errorf("Run with a version: %v", err)
	}
}
