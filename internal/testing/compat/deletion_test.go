//go:build compat

package compat

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// mayLack is in the warnings of a deletion and of a restore.
const mayLack = "the archive may lack the last records of "

// deleteAcrossReleases deletes archived topics while brokers of a release that ignores fences come and go.
func deleteAcrossReleases(t *testing.T, released build) {
	c := newArchivingCluster(t, []build{current, current, released})
	must(t, c.Start(t.Context()))
	c.awaitHealth()

	c.deleteInMixedCluster()

	c.restartWith(current, 3)
	c.startReleaseInMidDeletion(released)

	c.restartWith(current, 3)
	c.rollBackWithFence(released)
}

// deleteInMixedCluster deletes topics under a producer, through a broker of each build and with the
// command. Each restore must warn.
func (c *cluster) deleteInMixedCluster() {
	for _, way := range []struct {
		topic  string
		delete func(topic string) (string, error)
		warns  bool
	}{
		{"via-current", func(topic string) (string, error) { return c.deleteByRequest(1, topic) }, true},
		{"via-release", func(topic string) (string, error) { return c.deleteByRequest(3, topic) }, false},
		{"by-command", func(topic string) (string, error) { return c.tell(current, "topic", "delete", topic, "-y") }, true},
	} {
		c.createArchived(way.topic)
		stop := c.keepWriting(way.topic)
		said, err := way.delete(way.topic)
		stop()
		c.wantWarning(way.topic, way.warns, said, err)

		said, err = c.tell(current, "restore", c.archive, "--topics", way.topic, "-y")
		c.wantWarning(way.topic, true, said, err)
	}
}

// startReleaseInMidDeletion rolls one broker back while a deletion waits for a transaction.
func (c *cluster) startReleaseInMidDeletion(released build) {
	const topic = "late"
	transaction, join := c.beginDeletion(topic)

	c.restartWith(released, 3)
	must(c.t, transaction.EndTransaction(c.context(), kgo.TryCommit))

	said, err := join()
	c.wantWarning(topic, true, said, err)
}

// rollBackWithFence rolls all brokers back and forward while a topic is fenced. Then it deletes the topic
// under a producer, and lets the release restore it.
func (c *cluster) rollBackWithFence(released build) {
	const topic = "fenced"
	transaction, join := c.beginDeletion(topic)
	c.killEach()
	_, _ = join() // its broker is gone

	c.restartWith(released, 1, 2, 3)
	must(c.t, transaction.EndTransaction(c.context(), kgo.TryCommit))
	must(c.t, c.client().ProduceSync(c.context(), &kgo.Record{Topic: topic, Value: []byte("rolled back")}).FirstErr())

	c.killEach()
	c.restartWith(current, 1, 2, 3)
	stop := c.keepWriting(topic)
	said, err := c.tell(current, "topic", "delete", topic, "-y")
	acknowledgedEnd := stop()
	c.wantWarning(topic, false, said, err)

	said, err = c.tell(current, "restore", c.archive, "--topics", topic, "--dry-run")
	c.wantWarning(topic, false, said, err)

	c.killEach()
	c.restartWith(released, 1, 2, 3)
	said, err = c.tell(released, "restore", c.archive, "--topics", topic, "-y")
	c.wantWarning(topic, false, said, err)

	ends, err := c.admin().ListEndOffsets(c.context(), topic)
	must(c.t, err)
	if end := ends[topic][0].Offset; end < acknowledgedEnd {
		c.t.Errorf("the restored topic ends at offset %d, and records up to %d were acknowledged", end, acknowledgedEnd)
	}
	c.verifyArchive(released, current)
}

// beginDeletion creates a topic, and returns when its deletion has fenced it and waits for a transaction.
// join returns the result of the deletion.
func (c *cluster) beginDeletion(topic string) (transaction *kgo.Client, join func() (string, error)) {
	c.createArchived(topic)
	transaction = c.beginTransaction(topic, &kgo.Record{Topic: topic, Value: []byte("open")})

	// The command would first wait for a sync, which the transaction holds back.
	var said string
	var err error
	var deleting sync.WaitGroup
	deleting.Go(func() { said, err = c.deleteByRequest(1, topic) })

	eventually(c.t, func() error {
		said, _ := c.tell(current, "topic", "alter", topic, "--set", "retention.ms=86400000", "-y")
		if !strings.Contains(said, "is being deleted") {
			return fmt.Errorf("topic %s is not fenced: %s", topic, said)
		}
		return nil
	})

	return transaction, func() (string, error) {
		deleting.Wait()
		return said, err
	}
}

// deleteByRequest sends one DeleteTopics to a broker, and words an incomplete result as the command does.
func (c *cluster) deleteByRequest(via int, topic string) (string, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()[via-1]))
	if err != nil {
		return "", err
	}
	defer client.Close()

	results, err := ops.DeleteTopics(c.t.Context(), client.SeedBrokers()[0], []string{topic}, tags.LossNever, patience)
	result := results[topic]
	if result.LastPoint != nil && !result.LastPoint.Complete {
		return mayLack + topic + ": " + result.LastPoint.Cause, nil
	}
	return result.Message, cmp.Or(err, result.Err)
}

// createArchived creates a topic, and waits until a point has it.
func (c *cluster) createArchived(topic string) {
	c.t.Helper()
	_, err := c.admin().CreateTopic(c.context(), 1, 3, nil, topic)
	must(c.t, err)
	_, err = c.cli("archive", "sync")
	must(c.t, err)
}

// keepWriting produces to a topic, from the first acknowledgement on. stop returns the offset after the
// last acknowledged record.
func (c *cluster) keepWriting(topic string) (stop func() int64) {
	client := c.client(kgo.AllowIdempotentProduceCancellation())
	ctx, cancel := context.WithCancel(c.context())

	var end atomic.Int64
	var writing sync.WaitGroup
	writing.Go(func() {
		for ctx.Err() == nil {
			record, err := client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("written")}).First()
			if err == nil {
				end.Store(record.Offset + 1)
			}
		}
	})

	eventually(c.t, func() error {
		if end.Load() == 0 {
			return fmt.Errorf("topic %s acknowledges no record", topic)
		}
		return nil
	})
	return func() int64 {
		cancel()
		writing.Wait()
		return end.Load()
	}
}

// restartWith stops some brokers, if they run, and starts them with a build.
func (c *cluster) restartWith(b build, nodes ...int) {
	c.t.Helper()
	for _, n := range nodes {
		must(c.t, c.Stop(c.context(), n))
		c.builds[n] = b
	}
	must(c.t, c.Start(c.t.Context()))
	c.awaitHealth()
}

// killEach kills all brokers, broker 1 last, so that no other finds its deletion abandoned.
func (c *cluster) killEach() {
	c.t.Helper()
	for n := c.Nodes(); n >= 1; n-- {
		must(c.t, c.Kill(n))
	}
}

// tell runs a build's command line, and returns both of its streams.
func (c *cluster) tell(b build, args ...string) (string, error) {
	line := append([]string{b.binary, "--brokers", strings.Join(c.Addrs(), ","), "--timeout", patience.String()}, args...)
	said, err := command("", line...).CombinedOutput()
	return string(said), err
}

// wantWarning expects a command to have succeeded, with or without the warning about a topic's last records.
func (c *cluster) wantWarning(topic string, want bool, said string, err error) {
	c.t.Helper()
	c.t.Log(said)
	must(c.t, err)
	if warned := strings.Contains(said, mayLack+topic); warned != want {
		c.t.Errorf("topic %s: warned of its last records: %t, want %t", topic, warned, want)
	}
}
