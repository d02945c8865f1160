//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/timeutil"
)

// returnLimit is how soon a returning follower must receive entries: 200 ms, plus the time of the
// requests that check it.
const returnLimit = 300 * time.Millisecond

// sizes asks a broker how many bytes its replicas of a topic have, by partition. It opens a new
// connection, because an old one to an unplugged broker is slow to notice that the broker is back.
func (s *testbed) sizes(ctx context.Context, n int, name string) (map[int32]int64, error) {
	client, err := s.clientOfBroker(n)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	return sizesThrough(ctx, client, n, name)
}

// clientOfBroker returns a client whose only seed is broker n. It connects at its first request.
func (s *testbed) clientOfBroker(n int) (*kgo.Client, error) {
	// A lost packet is not retransmitted for a second.
	opts := s.cluster.Admin().OptionsWithDialer(requestLimit, dialWithin(50*time.Millisecond))
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(s.cluster.Addrs()[n-1]), kgo.RequestRetries(0))...)
	if err != nil {
		return nil, fmt.Errorf("open client: %w", err)
	}
	return client, nil
}

// sizesThrough is sizes with a client from clientOfBroker.
func sizesThrough(ctx context.Context, client *kgo.Client, n int, name string) (map[int32]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, requestLimit)
	defer cancel()
	req := kmsg.NewPtrDescribeLogDirsRequest()
	// By address, because a broker ID would need metadata first.
	resp, err := req.RequestWith(ctx, client.SeedBrokers()[0])
	if err != nil {
		return nil, fmt.Errorf("sizes of the replicas on broker %d: %w", n, err)
	}
	sizes := map[int32]int64{}
	for _, dir := range resp.Dirs {
		for _, t := range dir.Topics {
			for _, p := range t.Partitions {
				if t.Topic == name {
					sizes[p.Partition] = p.Size
				}
			}
		}
	}
	return sizes, nil
}

// absentFollower unplugs a broker for a minute. When it is back it must receive the missed entries
// at once, whatever state the others hold about it.
func absentFollower(ctx context.Context, s *testbed) error {
	leader, err := s.leader(ctx, topic, 0)
	if err != nil {
		return err
	}
	n := s.others(leader)[0]
	goOn := s.load.Pause() // so that what it holds is known
	var since time.Time
	timeutil.Sleep(ctx, time.Second)
	before, err := s.sizes(ctx, n, topic)
	if err == nil {
		since = time.Now()
		err = s.plug(n, false)
	}
	goOn()
	if err == nil {
		err = s.replaced(ctx, since, n)
	}
	if err != nil {
		return err
	}
	s.resumedAfterSilence(ctx, since, "a broker fell silent")
	timeutil.Sleep(ctx, time.Minute)
	client, err := s.clientOfBroker(n) // one for all polls: TLS and a login for each would count as delay
	if err != nil {
		return err
	}
	defer client.Close()
	since = time.Now()
	if err := s.plug(n, true); err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, healLimit)
	defer cancel()
	for first := false; ; {
		now, err := sizesThrough(waiting, client, n, topic)
		more := 0
		for p, size := range now {
			if size > before[p] {
				more++
			}
		}
		if more > 0 && !first {
			first = true
			s.note("first entries for a follower after its return", time.Since(since))
		}
		if more == partitions {
			break
		}
		if !timeutil.Sleep(waiting, 5*time.Millisecond) {
			return errors.Join(fmt.Errorf("a follower that is back got entries of %d partitions: %w", more, waiting.Err()), err)
		}
	}
	s.note("entries of every partition after its return", time.Since(since))
	if took := time.Since(since); took > returnLimit {
		s.faults.Add(durability.LV, "a follower that was away got entries after %s", took.Round(time.Millisecond))
	}
	return nil
}
