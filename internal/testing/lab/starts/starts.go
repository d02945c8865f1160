// Package starts measures how long a broker takes to become ready as its logs grow:
//
//	lab starts -megabytes 1000 -partitions 4
//
// It runs one broker process and fills a topic with random bytes, by default to 2, 5 and 10 GB,
// once in 4 partitions and once in 1,000. At each size it kills the broker right after the last
// acknowledgment, when there is most to recover, and starts it; then it stops it cleanly and starts
// it again. It does so three times and prints the medians, from the start of the process to its
// "ready" line. It fails if a record is missing after a start. It leaves nothing behind.
package starts

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testing/lab/command"
	"github.com/millrace/millrace/internal/testing/localcluster"
)

const (
	topic      = "starts"
	recordSize = 4000
	// rounds is how often each start is measured.
	rounds = 3
	// limit bounds a whole run with one number of partitions.
	limit = 20 * time.Minute
)

// Command is lab starts.
var Command = command.Command{
	Name: "starts", Summary: "measure a broker's start time as its logs grow", Setup: setup,
}

func setup(flags *flag.FlagSet) command.Run {
	var binary string
	command.BinaryFlag(flags, &binary)
	megabytes := flags.Int64("megabytes", 10_000, "the largest size; the others are a fifth and a half of it")
	partitions := flags.Int("partitions", 0, "only so many partitions, instead of 4 and 1,000")
	return func(ctx context.Context) error {
		counts := []int{4, 1000}
		if *partitions > 0 {
			counts = []int{*partitions}
		}
		fmt.Println("PARTITIONS        MB   AFTER A CLEAN STOP   AFTER SIGKILL   (LONGEST)")
		for _, n := range counts {
			if err := run(ctx, binary, n, []int64{*megabytes / 5, *megabytes / 2, *megabytes}, os.Stdout); err != nil {
				return err
			}
		}
		return nil
	}
}

// broker is the process, and what it has acknowledged.
type broker struct {
	*localcluster.Cluster
	records int64
}

// run prints a row for each size. The sizes are in megabytes, in ascending order.
func run(ctx context.Context, binary string, partitions int, sizes []int64, out io.Writer) (err error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	dir, err := os.MkdirTemp("", "millrace-starts-")
	if err != nil {
		return fmt.Errorf("temporary folder: %w", err)
	}
	defer os.RemoveAll(dir)
	ports, err := localcluster.FreePorts(1)
	if err != nil {
		return err
	}
	b := new(broker)
	if b.Cluster, err = localcluster.New(localcluster.Config{Binary: binary, Dir: dir, Ports: ports}); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.Kill(1)) }()
	if err := b.create(ctx, partitions); err != nil {
		return err
	}
	for _, size := range sizes {
		var clean, killed [rounds]time.Duration
		for i := range rounds {
			if err := b.produce(ctx, (size*1e6/recordSize-b.records)/int64(rounds-i)); err != nil {
				return err
			}
			if killed[i], err = b.restart(ctx, func() error { return b.Kill(1) }); err != nil {
				return err
			}
			if clean[i], err = b.restart(ctx, func() error { return b.Stop(ctx, 1) }); err != nil {
				return err
			}
		}
		slices.Sort(clean[:])
		slices.Sort(killed[:])
		fmt.Fprintf(out, "%10d %9d %18.2f s %13.2f s %9.2f s\n", partitions, size,
			clean[rounds/2].Seconds(), killed[rounds/2].Seconds(), killed[rounds-1].Seconds())
	}
	return nil
}

// use runs work with a new client, so that no client outlives a broker process.
func (b *broker) use(what string, work func(*kgo.Client) error) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addrs()...), kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err == nil {
		defer client.Close()
		err = work(client)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// create starts the broker for the first time, and makes the topic.
func (b *broker) create(ctx context.Context, partitions int) error {
	if err := b.Start(ctx); err != nil {
		return err
	}
	return b.use("create the topic", func(client *kgo.Client) error {
		_, err := kadm.NewClient(client).CreateTopic(ctx, int32(partitions), 1,
			map[string]*string{"millrace.compression": kadm.StringPtr("none")}, topic)
		return err
	})
}

// produce produces that many more records, and waits for their acknowledgments.
func (b *broker) produce(ctx context.Context, records int64) error {
	value := make([]byte, recordSize)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // it has no errors
	b.records += records
	return b.use("produce", func(client *kgo.Client) error {
		outcome := kgo.AbortingFirstErrPromise(client)
		for range records {
			client.Produce(ctx, kgo.SliceRecord(value), outcome.Promise())
		}
		return outcome.Err()
	})
}

// restart ends the broker and returns how long its next start takes.
func (b *broker) restart(ctx context.Context, end func() error) (time.Duration, error) {
	if err := end(); err != nil {
		return 0, err
	}
	began := time.Now()
	if err := b.Start(ctx); err != nil {
		return 0, err
	}
	took := time.Since(began)
	return took, b.use("count the records", func(client *kgo.Client) error {
		ends, err := kadm.NewClient(client).ListEndOffsets(ctx, topic)
		var found int64
		ends.Each(func(end kadm.ListedOffset) { found += end.Offset })
		if err = errors.Join(err, ends.Error()); err == nil && found != b.records {
			err = fmt.Errorf("%d were acknowledged, %d are there", b.records, found)
		}
		return err
	})
}
