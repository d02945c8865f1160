//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/timeutil"
)

const (
	sideTopicName = "side"
	// counterTime is how long brokers must write until their start counters have advanced.
	counterTime = 15 * time.Second
)

// sideTopic is a topic of one partition, for scenarios that the usual load would take for failures:
// its records may be unavailable for long, or be lost to a restore.
type sideTopic struct {
	client *kgo.Client
	// acknowledged has the records in order, each as "OFFSET VALUE".
	acknowledged []string
}

// newSideTopic creates the topic and its producer.
func (s *testbed) newSideTopic(ctx context.Context, replicas int16) (*sideTopic, error) {
	created, err := s.admin.CreateTopic(ctx, 1, replicas, nil, sideTopicName)
	if err = errors.Join(err, created.Err); err != nil {
		return nil, fmt.Errorf("create topic: %w", err)
	}

	client, err := kgo.NewClient(s.user.Options(kgo.SeedBrokers(s.cluster.Addrs()...), kgo.DefaultProduceTopic(sideTopicName),
		kgo.DialTimeout(requestLimit), kgo.MetadataMinAge(10*time.Millisecond), kgo.UnknownTopicRetries(-1))...)
	if err != nil {
		return nil, fmt.Errorf("open client: %w", err)
	}
	return &sideTopic{client: client}, nil
}

func (t *sideTopic) close() { t.client.Close() }

// writeFor writes one record after the other for some time.
func (t *sideTopic) writeFor(ctx context.Context, d time.Duration) error {
	for until := time.Now().Add(d); time.Now().Before(until); {
		record := kgo.StringRecord(fmt.Sprintf("record-%d.", len(t.acknowledged)))
		if err := t.client.ProduceSync(ctx, record).FirstErr(); err != nil {
			return fmt.Errorf("write to %s: %w", sideTopicName, err)
		}
		t.acknowledged = append(t.acknowledged, fmt.Sprintf("%d %s", record.Offset, record.Value))
		timeutil.Sleep(ctx, 10*time.Millisecond)
	}
	return nil
}

// mustServe fails unless the side topic begins with these records.
func (s *testbed) mustServe(ctx context.Context, records []string) error {
	out, err := s.millrace(ctx, "consume", sideTopicName, "-e", "-f", `%o %v\n`)
	if err != nil {
		return err
	}

	served := strings.Split(out, "\n")
	for i, record := range records {
		if i >= len(served) || served[i] != record {
			return fmt.Errorf("the acknowledged record %q is lost; %d of %d before it are served", record, i, len(records))
		}
	}
	s.tell("acknowledged records of the side topic that were compared", "%d", len(records))
	return nil
}

// forgetfulMajority lets a restored disk and one that was down form a majority. Broker 1 then has
// the only copy of acknowledged records, and must keep them and say so.
func forgetfulMajority(ctx context.Context, s *testbed) error {
	const keeper, restored, absent = 1, 2, 3
	side, err := s.newSideTopic(ctx, 3)
	if err != nil {
		return err
	}
	defer side.close()

	if err := side.writeFor(ctx, time.Second); err != nil {
		return err
	}
	if err := s.snapshot(restored, s.asideDir(restored)); err != nil {
		return err
	}
	if err := s.cluster.Stop(ctx, absent); err != nil {
		return err
	}
	if err := side.writeFor(ctx, counterTime); err != nil {
		return err
	}
	if err := errors.Join(s.cluster.Kill(keeper), s.putBack(restored)); err != nil {
		return err
	}

	if err := s.cluster.StartNode(absent); err != nil {
		return err
	}
	if err := s.restart(ctx, restored); err != nil {
		return err
	}
	if err := s.resetWhenAdvised(ctx, keeper); err != nil {
		return err
	}
	return s.mustHaveQuarantined(ctx, keeper, side.acknowledged)
}

// resetWhenAdvised starts a broker that must wait and name "debug reset-node", and follows that.
func (s *testbed) resetWhenAdvised(ctx context.Context, n int) error {
	if err := s.cluster.StartNode(n); err != nil {
		return err
	}
	if err := awaitLog(ctx, s.cluster, n, "debug reset-node"); err != nil {
		return err
	}
	if err := mustWait(ctx, s.cluster, n); err != nil {
		return err
	}

	if err := s.cluster.Stop(ctx, n); err != nil {
		return err
	}
	if _, err := s.millrace(ctx, "debug", "reset-node", s.cluster.DataDir(n), "-y", "--accept-data-loss"); err != nil {
		return err
	}
	if err := s.restart(ctx, n); err != nil {
		return err
	}
	_, err := s.millrace(ctx, "cluster", "health", "--exit-when-healthy", "--timeout", healLimit.String())
	return err
}

// mustHaveQuarantined fails unless "debug dump-log" finds the records in a broker's quarantine.
func (s *testbed) mustHaveQuarantined(ctx context.Context, n int, records []string) error {
	files, err := filepath.Glob(filepath.Join(s.cluster.DataDir(n), "quarantine", sideTopicName+"-*", "*.log"))
	if err != nil {
		return err
	}
	var dumps strings.Builder
	for _, file := range files {
		out, err := s.millrace(ctx, "debug", "dump-log", file, "--records")
		if err != nil {
			return err
		}
		dumps.WriteString(out)
	}

	for _, record := range records {
		_, value, _ := strings.Cut(record, " ")
		if !strings.Contains(dumps.String(), value) {
			return fmt.Errorf("the acknowledged record %q is in none of %v", record, files)
		}
	}
	s.tell("acknowledged records in the quarantine", "%d", len(records))
	return nil
}

// restoreAll restores every disk from a snapshot of another time. The older disks must wait for the
// operator, and then the cluster must have all that was acknowledged before the newest snapshot.
func restoreAll(ctx context.Context, s *testbed) error {
	side, err := s.newSideTopic(ctx, 3)
	if err != nil {
		return err
	}
	defer side.close()

	older, newest := []int{1, 2}, 3
	for _, n := range older {
		if err := s.snapshot(n, s.asideDir(n)); err != nil {
			return err
		}
		if err := side.writeFor(ctx, counterTime); err != nil {
			return err
		}
	}
	timeutil.Sleep(ctx, 2*time.Second) // a follower may not have the last record yet
	if err := s.snapshot(newest, s.asideDir(newest)); err != nil {
		return err
	}
	inNewestSnapshot := slices.Clone(side.acknowledged)
	if err := side.writeFor(ctx, time.Second); err != nil {
		return err
	}

	if err := forEach(s.others(), s.putBack); err != nil {
		return err
	}
	if err := forEach(s.others(), s.cluster.StartNode); err != nil {
		return err
	}
	if err := forEach(older, func(n int) error {
		return awaitLog(ctx, s.cluster, n, "millrace debug accept-restore "+s.cluster.DataDir(n))
	}); err != nil {
		return err
	}
	if err := mustWait(ctx, s.cluster, older...); err != nil {
		return err
	}

	if err := forEach(older, func(n int) error { return s.acceptRestore(ctx, n) }); err != nil {
		return err
	}
	if err := s.cluster.Start(ctx); err != nil {
		return err
	}
	return s.mustServe(ctx, inNewestSnapshot)
}

// acceptRestore stops a broker, and accepts its old disk as a part of a restore.
func (s *testbed) acceptRestore(ctx context.Context, n int) error {
	if err := s.cluster.Stop(ctx, n); err != nil {
		return err
	}
	_, err := s.millrace(ctx, "debug", "accept-restore", s.cluster.DataDir(n), "-y")
	return err
}

// writeOn lets the load show that the cluster works after a scenario's prelude.
func writeOn(ctx context.Context, s *testbed) error {
	timeutil.Sleep(ctx, 2*time.Second)
	return ctx.Err()
}
