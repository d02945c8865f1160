package apply_test

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
)

// createQueueAsKafkaDoes creates a share group with Kafka's defaults.
func createQueueAsKafkaDoes(t *testing.T, cluster *millracetest.Cluster, name string) {
	t.Helper()
	brokers := cluster.Client().Kgo()
	clitest.PollUntil(t, func() bool {
		request := kmsg.AlterShareGroupOffsetsRequest{GroupID: name}
		response, err := request.RequestWith(t.Context(), brokers)
		return err == nil && response.ErrorCode == 0
	})
}

func TestADeclaredQueueGivesAKafkaClientItsOldestRecord(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t)
	sh := newShell(t, cluster)
	sh.on("apply", "topics: {jobs: {partitions: 1}}\nqueues: {q: {}}").exits(0)
	cluster.Send("jobs", "first")
	sh.run("queue", "describe", "q").exits(0, "STATE     Idle", "lists it in the queue's topics")

	worker, err := kgo.NewClient(kgo.SeedBrokers(cluster.Addrs()...), kgo.ShareGroup("q"), kgo.ConsumeTopics("jobs"),
		kgo.FetchMaxWait(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer worker.Close()

	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	fetched := worker.PollFetches(ctx)
	if fetched.NumRecords() != 1 {
		t.Fatalf("the worker got %d records, want the one that was written before it came: %v", fetched.NumRecords(), fetched.Err())
	}
}

func TestADeclaredQueueShowsTheBacklogOfItsTopics(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t, millracetest.Nodes(3))
	sh := newShell(t, cluster)

	const queue = "\nqueues: {q: {topics: [jobs]}}"
	sh.on("apply", queue).exits(1, "queue q reads topic jobs, which does not exist")
	sh.on("apply", "queues: {q: {topics: jobs, dead_letter: jobs}}").exits(2, "its dead_letter must be another")

	sh.on("apply", "topics: {jobs: {partitions: 1}}"+queue).exits(0, "create  queue q  reads jobs")
	cluster.Send("jobs", "first", "second")
	sh.run("queue", "describe", "q").exits(0, "LAG       2 records")
	sh.run("consume", "jobs", "--share", "-g", "q", "-n", "1").exits(0, "first")

	// New partitions join the queue, and its progress in the old one stays.
	sh.on("apply", "topics: {jobs: {partitions: 3}}"+queue).exits(0, "reads all partitions of jobs")
	sh.run("queue", "describe", "q").exits(0, "LAG       1 record").prints(`(?m)^jobs +2 `)
	sh.on("diff", sh.run("export").exits(0).out).isSilent()

	sh.on("apply", "queues: {late: {topics: jobs, config: {share.auto.offset.reset: latest}}}").exits(0)
	sh.run("queue", "describe", "late").exits(0, "LAG       0 records")

	const changed = "{topics: {other: {}}, queues: {late: {topics: other, config: {share.auto.offset.reset: earliest}}}}"
	sh.on("diff", changed).exits(6, "queue seek", "also reads topic jobs")

	// The settings that outlast a deletion are no queue.
	sh.run("queue", "delete", "q", "-y").exits(0)
	sh.on("diff", "queues: {q: {}}").exits(6, "create  queue q")
}
