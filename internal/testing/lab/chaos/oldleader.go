//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/timeutil"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

const (
	// uncommitted is how many entries the old leader has that no other replica received.
	uncommitted = 20_000
	// floodPartitions is how many partitions hold them. A leader hands raft at most a thousand
	// uncommitted entries.
	floodPartitions = 20
	// floodRounds is how many attempts must succeed, out of floodTries: an old leader accepts
	// entries for two seconds, and a busy machine may not manage enough in that time.
	floodRounds, floodTries = 3, 8
	// floodTime is longer than any isolated leader keeps leading.
	floodTime = 3 * time.Second
	// inSyncLimit is how soon the old leader must have truncated them.
	inSyncLimit = time.Second
)

// overtakenLeader isolates a leader that clients still reach, and sends it thousands of entries
// that it cannot commit. The others elect a new leader and keep serving. When the link is back, the
// old leader must truncate all of those entries and catch up.
func overtakenLeader(ctx context.Context, s *testbed) error {
	for try, shown := 0, 0; shown < floodRounds; try++ {
		if try == floodTries {
			return fmt.Errorf("%d of %d leaders took %d entries before they stepped down: too little was shown", shown, try, uncommitted)
		}
		had, took, err := s.overtake(ctx, fmt.Sprintf("flood-%d", try), 1+try%s.cluster.Nodes())
		if err != nil {
			return err
		}
		if had < uncommitted {
			s.tell("uncommitted entries of an old leader, which are too few", "%d", had)
			continue
		}
		shown++
		s.note(fmt.Sprintf("old leader with %d uncommitted entries in step", uncommitted), took)
		if took > inSyncLimit {
			s.faults.Add(durability.LV, "an old leader with %d uncommitted entries was in step after %s", had, took.Round(time.Millisecond))
		}
	}
	return nil
}

// overtake does that once. It returns how many uncommitted entries there were, and how long after
// the links healed the old leader's logs matched those of the new leaders.
func (s *testbed) overtake(ctx context.Context, name string, old int) (had int, took time.Duration, err error) {
	goOn := s.load.Pause()
	defer goOn()
	if err := s.createLedBy(ctx, name, old); err != nil {
		return 0, 0, err
	}
	before, err := s.tails(name, old)
	if err != nil {
		return 0, 0, err
	}
	links := apart([]int{old}, s.others(old))
	if err := s.network.Lose(100, links...); err != nil {
		return 0, 0, err
	}
	if err := flood(ctx, s.user, s.cluster.Addrs()[old-1], floodRequests(name)); err != nil {
		return 0, 0, err
	}
	if err := s.writeElsewhere(ctx, name, old); err != nil {
		return 0, 0, err
	}
	after, err := s.tails(name, old)
	if err != nil {
		return 0, 0, err
	}
	for p := range after {
		had += after[p].Frames - before[p].Frames
	}
	since := time.Now()
	if err := s.network.Lose(0, links...); err != nil {
		return 0, 0, err
	}
	waiting, cancel := context.WithTimeout(ctx, healLimit)
	defer cancel()
	for {
		got, err := s.tails(name, old)
		want, missing := s.tails(name, s.others(old)[0])
		if err = errors.Join(err, missing); err == nil && slices.Equal(got, want) {
			return had, time.Since(since), nil
		}
		if !timeutil.Sleep(waiting, 5*time.Millisecond) {
			return 0, 0, fmt.Errorf("the old leader's logs end with %+v, the others' with %+v: %w", got, want, errors.Join(err, waiting.Err()))
		}
	}
}

// createLedBy creates a topic in which one broker leads every partition.
func (s *testbed) createLedBy(ctx context.Context, name string, leader int) error {
	asking, cancel := context.WithTimeout(ctx, leaderLimit)
	defer cancel()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = int32(leaderLimit.Milliseconds())
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, -1, -1
	for p := range int32(floodPartitions) {
		a := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
		a.Partition, a.Replicas = p, []int32{int32(leader)}
		for _, n := range s.others(leader) {
			a.Replicas = append(a.Replicas, int32(n))
		}
		t.ReplicaAssignment = append(t.ReplicaAssignment, a)
	}
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(asking, s.client)
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("create topic %s: %w", name, err)
	}
	for {
		st, err := s.describe(asking, name)
		if err == nil && !slices.ContainsFunc(st.leaders, func(n int) bool { return n != leader }) {
			return nil
		}
		s.electPreferred(asking, name, floodPartitions)
		if !timeutil.Sleep(asking, 20*time.Millisecond) {
			return errors.Join(fmt.Errorf("broker %d does not lead all of %s, but %v", leader, name, st.leaders), err)
		}
	}
}

// tails returns the ends of a broker's replicas of a topic, by partition.
func (s *testbed) tails(name string, n int) ([]durability.Tail, error) {
	replicas, err := durability.FindReplicas(vfs.OS(), s.cluster.DataDir(n), n, name)
	if err != nil {
		return nil, err
	}
	tails := make([]durability.Tail, floodPartitions)
	for _, r := range replicas {
		if tails[r.Partition], err = r.Tail(); err != nil {
			return nil, err
		}
	}
	return tails, nil
}

// writeElsewhere has the new leaders commit something that the old one does not have.
func (s *testbed) writeElsewhere(ctx context.Context, name string, old int) error {
	writing, cancel := context.WithTimeout(ctx, leaderLimit)
	defer cancel()
	client, err := kgo.NewClient(s.user.Options(kgo.SeedBrokers(s.cluster.Addrs()[s.others(old)[0]-1]), kgo.DialTimeout(requestLimit),
		kgo.MetadataMinAge(10*time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		return fmt.Errorf("open client: %w", err)
	}
	defer client.Close()
	for p := range int32(floodPartitions) {
		if _, err := s.leader(ctx, name, int(p), old); err != nil {
			return err
		}
		record := &kgo.Record{Topic: name, Partition: p, Value: []byte("committed")}
		if err := client.ProduceSync(writing, record).FirstErr(); err != nil {
			return fmt.Errorf("write to the new leader: %w", err)
		}
	}
	return nil
}

// floodRequests returns Produce requests with acks=0. Each has one batch for each partition, and
// each batch becomes an entry.
func floodRequests(name string) []byte {
	frame := segment.Build([]segment.Record{{Timestamp: time.Now().UnixMilli(), Value: []byte("never committed")}}, segment.BuildOptions{})
	req := kmsg.NewPtrProduceRequest()
	req.SetVersion(8)
	req.Acks, req.TimeoutMillis = 0, 1000
	t := kmsg.NewProduceRequestTopic()
	t.Topic = name
	for n := range int32(floodPartitions) {
		p := kmsg.NewProduceRequestTopicPartition()
		p.Partition, p.Records = n, frame
		t.Partitions = append(t.Partitions, p)
	}
	req.Topics = append(req.Topics, t)
	one := kmsg.NewRequestFormatter(kmsg.FormatterClientID("flood")).AppendRequest(nil, req, 1)
	var all []byte
	for range uncommitted/floodPartitions + 200 {
		all = append(all, one...)
	}
	return all
}

// flood sends all requests as fast as the broker reads them. The broker closes the connection when
// it stops leading.
func flood(ctx context.Context, user localcluster.Login, addr string, requests []byte) error {
	c, err := user.Dial(ctx, addr)
	if err != nil {
		return fmt.Errorf("flood: %w", err)
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(floodTime)); err != nil {
		return fmt.Errorf("flood: %w", err)
	}
	c.Write(requests)        // the log shows how many arrived
	c.Read(make([]byte, 16)) // until the broker rejects one, and closes
	return nil
}
