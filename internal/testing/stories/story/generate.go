package story

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"
)

const (
	// usualEvents is how many events a story has.
	usualEvents = 12
	// mostOverlap is how many events may be under way at a time.
	mostOverlap = 2
)

// A Repertoire narrows the stories of [Generate]. With the zero value they have everything.
type Repertoire struct {
	// Events is how many events a story has, or 0 for a dozen.
	Events int
	// Without leaves out the events that need one of these kinds of steps.
	Without []Kind
}

// An author writes the story of a seed.
type author struct {
	random     *rand.Rand
	repertoire Repertoire
	story      Story
	now        *Situation
	// unended has the endings of the events that are under way.
	unended []Story
}

// Generate returns the story of a seed: a cluster, its topics and clients, and events that overlap.
// An event may never end, which leaves it to the operator.
func Generate(seed uint64, repertoire Repertoire) Story {
	a := &author{random: rand.New(rand.NewPCG(seed, 0)), repertoire: repertoire, now: NewSituation()}
	a.open()
	a.startLoads(seed)

	for range cmp.Or(repertoire.Events, usualEvents) {
		a.beginEvent()

		// Otherwise two things happen at once.
		if !a.oneIn(6) {
			a.add(a.wait())
		}
		if a.oneIn(4) {
			a.add(a.client(a.anyPartition()))
		}
		if a.oneIn(12) && !a.now.Previous {
			a.add(Step{Kind: TryOut})
		}

		for len(a.unended) >= mostOverlap || len(a.unended) > 0 && !a.oneIn(3) {
			a.endEvent()
		}
	}
	return a.story
}

// open writes the cluster, its topics and their first clients.
func (a *author) open() {
	if a.oneIn(10) {
		a.add(Step{Kind: UsePrevious})
	} else if a.oneIn(4) {
		a.add(Step{Kind: KeepAll})
	}

	hasFirstDay := !a.now.Previous && a.oneIn(4) && a.add(Step{Kind: FirstDay})

	brokers := pick(a, 1, 3, 3, 3, 4, 5, 5, 5)
	a.add(Step{Kind: Begin, Count: brokers, Racks: a.racks(brokers)})
	if hasFirstDay {
		a.firstDay()
	}

	// The topic orders is busy. Of the others, clicks gets backlogs, and audit is mostly quiet.
	replicas := min(3, brokers)
	a.add(Step{Kind: CreateTopic, Topic: "orders", Count: pick(a, 1, 2, 3), Replicas: pick(a, 1, replicas, replicas)})
	if a.now.Topics["orders"].Replicas < replicas && !a.oneIn(4) {
		a.add(Step{Kind: SetReplicas, Topic: "orders", Replicas: replicas})
	}

	if a.oneIn(2) {
		a.add(Step{Kind: CreateTopic, Topic: "clicks", Count: 1, Replicas: replicas}, Step{Kind: LimitSize, Topic: "clicks", Bytes: 512 * KiB})
	}
	if a.oneIn(2) {
		a.add(Step{Kind: CreateTopic, Topic: "audit", Count: 1, Replicas: replicas}, Step{Kind: LimitAge, Topic: "audit", Duration: time.Minute})
		a.add(Step{Kind: Write, Topic: "audit", Bytes: KiB})
	}

	if !a.oneIn(3) {
		a.add(Step{Kind: CreateGrowing, Topic: untendedTopic, Count: 1}, writeUntended())
	}

	if replicas == 3 && a.oneIn(2) {
		a.add(Step{Kind: CreateTopic, Topic: bulkTopic, Count: bulkPartitions, Replicas: replicas})
	}

	// librdkafka is the library that depends most on the one broker that it is connected to.
	for partition := range a.now.Topics["orders"].Partitions {
		a.add(Step{Kind: StartProducer, Library: Librdkafka, Topic: "orders", Partition: partition})
	}
	for range 2 {
		a.add(a.client("orders", a.random.IntN(a.now.Topics["orders"].Partitions)))
	}
	if a.oneIn(3) {
		a.add(a.service("orders"))
		a.add(a.worker("orders"))
		a.add(a.worker("orders"))
	}
	a.add(Step{Kind: Wait, Duration: 5 * time.Second})
}

// startLoads gives every second story a projection, two of three some records that repeat, and every fourth
// erasures. The previous release has only the first.
func (a *author) startLoads(seed uint64) {
	if seed%2 == 0 {
		a.add(Step{Kind: StartProjection, Duration: time.Second})
	}
	if seed%3 != 0 && !a.now.Previous {
		a.add(Step{Kind: StartRepeats, Duration: 4 * time.Second})
	}
	if seed%4 == 1 && !a.now.Previous {
		a.add(Step{Kind: StartErasures, Duration: 30 * time.Second})
	}
}

// racks returns the racks of so many founders: none, two or three in turn, or that with one left out.
func (a *author) racks(brokers int) []string {
	if brokers == 1 || a.oneIn(3) {
		return nil
	}

	names := pick(a, []string{"a", "b"}, []string{"a", "b", "c"}, []string{"a", "b", "c"}, []string{"a", "b", "c"})
	var racks []string
	for i := range brokers {
		racks = append(racks, names[i%len(names)])
	}
	slices.Sort(racks)

	if a.oneIn(8) {
		racks[a.random.IntN(brokers)] = ""
	}
	return racks
}

// beginEvent draws events until one is possible, and writes its beginning.
func (a *author) beginEvent() {
	var choices []func(*author) event
	for _, e := range events {
		choices = append(choices, slices.Repeat([]func(*author) event{e.draw}, e.weight)...)
	}

	// A repertoire may leave out so much that nothing is possible.
	const mostDraws = 1000
	for range mostDraws {
		e := pick(a, choices...)(a)
		if len(e.beginning) == 0 || !a.isInRepertoire(e.ending) || !a.add(e.beginning...) {
			continue
		}

		if len(e.ending) > 0 {
			a.unended = append(a.unended, e.ending)
		}
		return
	}
}

// endEvent ends one of the events under way, or has the operator end them all.
func (a *author) endEvent() {
	// The remedies of the previous release are only sentences.
	if a.oneIn(6) && !a.now.Previous && a.add(Step{Kind: CallOperator}) {
		a.unended = nil
		return
	}

	i := a.random.IntN(len(a.unended))
	ending := a.unended[i]
	a.unended = slices.Delete(a.unended, i, i+1)

	// Another event may have destroyed some of the brokers, or started them.
	for _, step := range ending {
		if !a.add(step) {
			a.addForEachBroker(step)
		}
	}
	a.add(Step{Kind: Wait, Duration: pick[time.Duration](a, 1, 2, 5, 5, 10, 20) * time.Second})
}

// addForEachBroker writes a step for each of its brokers for which it is possible.
func (a *author) addForEachBroker(step Step) {
	for _, id := range step.Brokers {
		step.Brokers = []int{id}
		a.add(step)
	}
}

// add writes some steps, and reports true, if all of them are possible.
func (a *author) add(steps ...Step) bool {
	longer := slices.Concat(a.story, steps)

	now, err := longer.situation()
	if err != nil || !a.isInRepertoire(steps) {
		return false
	}

	a.story, a.now = longer, now
	return true
}

func (a *author) isInRepertoire(steps Story) bool {
	return !slices.ContainsFunc(steps, func(s Step) bool { return slices.Contains(a.repertoire.Without, s.Kind) })
}

// situation returns the situation after the last step, or the error of the first that is not possible.
func (story Story) situation() (*Situation, error) {
	now := NewSituation()
	for _, step := range story {
		err := now.Take(step)
		if err != nil {
			return nil, err
		}
	}
	return now, nil
}

// wait returns a wait. The long ones outlast the clients' time-outs, and the time after which a broker
// is replaced.
func (a *author) wait() Step {
	return Step{Kind: Wait, Duration: pick[time.Duration](a, 1, 2, 3, 5, 10, 10, 20, 50, 50, 80, 105) * time.Second}
}

// client returns a step that starts some client on a partition.
func (a *author) client(topic string, partition int) Step {
	kind := pick(a, StartProducer, StartProducer, StartTransactor, StartReader, StartConsumer, StartConsumer)
	library := a.library()

	switch {
	case library == SDK && kind == StartProducer:
		return a.service(topic)
	case library == SDK && kind == StartConsumer && a.oneIn(2):
		return a.worker(topic)
	case kind == StartConsumer:
		// The libraries' default assignors differ, so two libraries cannot share a group.
		return Step{Kind: kind, Library: library, Topic: topic, Group: topic + "-" + string(library)}
	}
	return Step{Kind: kind, Library: library, Topic: topic, Partition: partition}
}

func (a *author) service(topic string) Step {
	return Step{Kind: StartService, Name: a.newName("service"), Topic: topic, Seed: a.random.IntN(100)}
}

func (a *author) worker(topic string) Step {
	return Step{Kind: StartWorker, Name: a.newName("worker"), Topic: topic, Group: topic + "-workers"}
}

func (a *author) newName(prefix string) string { return prefix + strconv.Itoa(len(a.now.Programs)+1) }

// anyProgram returns the step that started some service or worker, if there is one.
func (a *author) anyProgram() (start Step, exists bool) {
	names := slices.Sorted(maps.Keys(a.now.Programs))
	if len(names) == 0 {
		return Step{}, false
	}
	return a.now.Programs[pick(a, names...)], true
}

func (a *author) library() Library { return pick(a, Libraries...) }

func (a *author) anyPartition() (topic string, partition int) {
	topics := slices.Sorted(maps.Keys(a.now.Topics))
	topics = slices.DeleteFunc(topics, func(name string) bool { return name == untendedTopic || name == bulkTopic })
	topic = pick(a, topics...)
	return topic, a.random.IntN(a.now.Topics[topic].Partitions)
}

func (a *author) oneIn(n int) bool { return a.random.IntN(n) == 0 }

func pick[T any](a *author, choices ...T) T { return choices[a.random.IntN(len(choices))] }
