package interop

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// victim is the broker that is killed: the first address that the clients know.
const victim = 1

// killing is one SIGKILL that several clients live through together.
type killing struct {
	ready sync.WaitGroup // clients that have not yet read their first records
	busy  sync.WaitGroup // clients whose steady stream has not yet come through
	done  atomic.Bool
}

// trial is a scenario that lives through the kill. It calls ready when its first records have
// arrived, and busy when its steady stream has.
type trial struct {
	name  string
	needs func(client) bool
	run   func(k *killing, t *testing.T, s *stage, c client, ready, busy func()) string
}

var trials = []trial{
	{"kill", always, (*killing).survives},
	{"copy", client.transacts, (*killing).copies},
	{"copy-848", client.speaks848, (*killing).copies848},
	explicit.trial(), implicit.trial(), renewing.trial(), limited.trial(),
}

// killUnder takes the clients through a kill, which uses up the stage.
func killUnder(t *testing.T, s *stage, clients []client, results *table) {
	var k killing
	var running sync.WaitGroup
	k.ready.Add(1) // until all have been counted
	for _, c := range clients {
		for _, trial := range trials {
			if !trial.needs(c) {
				continue
			}
			k.ready.Add(1)
			k.busy.Add(1)
			running.Go(func() {
				ready, busy := sync.OnceFunc(k.ready.Done), sync.OnceFunc(k.busy.Done)
				defer busy() // one that fails must not hold up the others
				defer ready()
				results.run(t, c, trial.name, func(t *testing.T) string { return trial.run(&k, t, s, c, ready, busy) })
			})
		}
	}
	k.ready.Done()
	k.busy.Wait()
	if err := s.nodes.Kill(victim); err != nil {
		t.Error(err)
	}
	k.done.Store(true)
	running.Wait()
}

// survives: a producer, a consumer and a group's member are at work when the broker
// dies that leads one of their partitions and coordinates the group. It stays dead.
func (k *killing) survives(t *testing.T, s *stage, c client, ready, busy func()) string {
	topic := s.create(t, c.name+".kill")
	group := s.atVictim(t, topic, s.admin.FindGroupCoordinators)
	producer := c.start(t, "produce", s.brokers, topic, plain.name)
	consumer := c.start(t, "offset", s.brokers, topic, 0)
	member := c.start(t, "group", s.brokers, topic, group)
	var sent []record
	send := func(count int) {
		chunk := recordsOf(corpus(len(sent), count))
		producer.send(t, chunk)
		sent = append(sent, chunk...)
	}
	read := func() int { return min(len(consumer.read(t)), len(member.read(t))) }
	send(wave)
	eventually(t, func() error {
		if read() < wave/2 { // kcat holds the end of its input back
			return errors.New("the first records do not arrive")
		}
		return nil
	})
	ready()
	k.ready.Wait()
	for limit, tick := time.Now().Add(patience), time.Tick(5*time.Millisecond); !k.done.Load(); <-tick {
		if send(6); read() > wave+wave/2 {
			busy()
		} else if time.Now().After(limit) {
			t.Fatal("the stream does not arrive")
		}
	}
	send(wave)
	producer.finish(t)

	found := s.stored(t, topic)
	if slices.ContainsFunc(found, func(r *kgo.Record) bool { return r.ProducerID >= 0 != c.idempotent }) {
		t.Fatalf("the producer is listed with idempotent=%v, and its batches say otherwise", c.idempotent)
	}
	stored, verdict := recordsOf(found), "exactly once"
	if c.idempotent {
		check(t, judge(sent, stored))
	} else {
		check(t, judge(sent, distinct(stored, content)))
		verdict = fmt.Sprintf("%d duplicates", len(stored)-len(sent))
	}
	await(t, stored, consumer)
	c.hasRead(t, stored, consumer.finish(t))
	await(t, stored, member)
	s.committed(t, group, topic, stored)
	// A member that joins anew goes back to what it could commit last.
	got := member.finish(t)
	c.hasRead(t, stored, distinct(got, whole))
	if again := len(got) - len(stored); again > 0 {
		verdict += fmt.Sprintf(", %d reread", again)
	}
	return verdict
}

// atVictim sees to it that the victim leads a partition of the topic, and finds the
// name of a group, or a transactional id, that it coordinates.
func (s *stage) atVictim(t *testing.T, topic string, find func(context.Context, ...string) kadm.FindCoordinatorResponses) (name string) {
	t.Helper()
	var names []string
	for i := range 30 {
		names = append(names, fmt.Sprint(topic, i))
	}
	eventually(t, func() error {
		leaders, err := s.leaders(t, victim, topic)
		for _, found := range find(t.Context(), names...) {
			if found.Err == nil && found.NodeID == victim && slices.Contains(leaders, victim) {
				name = found.Name
				return nil
			}
		}
		_, refused := s.admin.ElectLeaders(t.Context(), kadm.ElectPreferredReplica, nil)
		return errors.Join(fmt.Errorf("broker %d is not both leader and coordinator", victim), err, refused)
	})
	return name
}
