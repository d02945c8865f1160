//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/lab/proxy"
	"github.com/millrace/millrace/internal/testing/machines"
	"github.com/millrace/millrace/internal/timeutil"
)

// needlessLimit is how many elections, over all partitions, a fault may cause if it leaves each
// leader in reach of a majority.
const needlessLimit = 1

// oneWayLimit is how many elections a link that is dead in one direction may cause.
const oneWayLimit = 3

// farAway is the worst network on which leaders must stay stable.
var farAway = proxy.Impairment{Delay: 100 * time.Millisecond, Jitter: 50 * time.Millisecond, Loss: 5}

// needless checks the number of unnecessary elections.
func (s *testbed) needless(elections int, during string) { s.elected(elections, needlessLimit, during) }

// keepsLeaders plays a fault that should not cause elections, and checks how many it caused.
func (s *testbed) keepsLeaders(ctx context.Context, during string, play func() error) error {
	before, err := s.elections(ctx)
	if err != nil {
		return err
	}
	if err := play(); err != nil {
		return err
	}
	after, err := s.elections(ctx)
	if err = errors.Join(err, ctx.Err()); err != nil { // a fault that was cut short proves nothing
		return err
	}
	s.needless(after-before, during)
	return nil
}

// elected checks the number of elections against a fault's limit.
func (s *testbed) elected(elections, limit int, during string) {
	s.tell("elections in all partitions while "+during, "%d", elections)
	if elections > limit {
		s.faults.Add(durability.CE, "%d elections while %s", elections, during)
	}
}

func isolatedLeader(ctx context.Context, s *testbed) error {
	for i := range 3 {
		n, err := s.leader(ctx, topic, i)
		if err != nil {
			return err
		}
		links := apart([]int{n}, s.others(n))
		if err := s.network.Lose(100, links...); err != nil {
			return err
		}
		since := time.Now()
		if _, err := s.leader(ctx, topic, i, n); err != nil {
			return err
		}
		s.note("another leader after the cut", time.Since(since))
		s.resumed(ctx, since, "the leader was cut off")
		timeutil.Sleep(ctx, 3*time.Second)
		if err := s.network.Lose(0, links...); err != nil {
			return err
		}
		timeutil.Sleep(ctx, time.Second)
		if missing := s.waitInSync(ctx); missing != "" {
			s.faults.Add(durability.LV, "%s", missing)
		}
	}
	return nil
}

func partialCut(ctx context.Context, s *testbed) error {
	for i := range 3 {
		a, b := 1+i, 1+(i+1)%3
		if err := s.network.Lose(100, machines.Both(a, b)...); err != nil {
			return err
		}
		since := time.Now()
		s.resumed(ctx, since, "two brokers lost sight of each other")
		timeutil.Sleep(ctx, workedRoundWithin) // One end hands its leaderships over meanwhile.
		before, err := s.elections(ctx)
		if err != nil {
			return err
		}
		timeutil.Sleep(ctx, 4*time.Second)
		after, err := s.elections(ctx)
		if err != nil {
			return err
		}
		s.needless(after-before, "two brokers had lost sight of each other")
		if err := s.network.Lose(0, machines.Both(a, b)...); err != nil {
			return err
		}
	}
	return nil
}

func oneWayCuts(ctx context.Context, s *testbed) error {
	before, err := s.elections(ctx)
	if err != nil {
		return err
	}
	for a := 1; a <= 3; a++ {
		for b := 1; b <= 3; b++ {
			if a == b {
				continue
			}
			if err := s.network.Lose(100, link{From: a, To: b}); err != nil {
				return err
			}
			since := time.Now()
			s.resumed(ctx, since, "one direction was cut")
			timeutil.Sleep(ctx, 2*time.Second)
			if err := s.network.Lose(0, link{From: a, To: b}); err != nil {
				return err
			}
			timeutil.Sleep(ctx, 500*time.Millisecond)
			after, err := s.elections(ctx)
			if err != nil {
				return err
			}
			s.elected(after-before, oneWayLimit, fmt.Sprintf("broker %d did not reach broker %d", a, b))
			before = after
		}
	}
	return nil
}

func flappingLink(ctx context.Context, s *testbed) error {
	leader, err := s.leader(ctx, topic, 0)
	if err != nil {
		return err
	}
	links := machines.Both(leader, s.others(leader)[0])
	for range 15 {
		if err := s.network.Lose(100, links...); err != nil {
			return err
		}
		timeutil.Sleep(ctx, time.Second)
		if err := s.network.Lose(0, links...); err != nil {
			return err
		}
		timeutil.Sleep(ctx, time.Second)
	}
	return nil
}

func movingMinority(ctx context.Context, s *testbed) error {
	for i := range 6 {
		n := 1 + i%3
		links := apart([]int{n}, s.others(n))
		if err := s.network.Lose(100, links...); err != nil {
			return err
		}
		since := time.Now()
		s.resumed(ctx, since, "the minority moved")
		timeutil.Sleep(ctx, 4*time.Second)
		if err := s.network.Lose(0, links...); err != nil {
			return err
		}
		timeutil.Sleep(ctx, 300*time.Millisecond) // the next majority has barely formed
	}
	return nil
}

func farApart(ctx context.Context, s *testbed) error {
	for _, p := range s.proxies {
		p.Set(proxy.Impairment{Delay: 50 * time.Millisecond, Jitter: 25 * time.Millisecond})
	}
	timeutil.Sleep(ctx, 5*time.Second) // elections caused by the change itself do not count
	return s.keepsLeaders(ctx, "the brokers were far apart", func() error {
		for _, p := range s.proxies {
			p.Set(farAway)
		}
		timeutil.Sleep(ctx, 45*time.Second)
		return nil
	})
}

// flippedBytes tests the checksums of frames. On a secure cluster TLS rejects the bytes before them.
func flippedBytes(ctx context.Context, s *testbed) error {
	for _, p := range s.proxies {
		p.Set(proxy.Impairment{Delay: s.distances.roundTrip / 2, Flips: 2_000})
	}
	timeutil.Sleep(ctx, 25*time.Second)
	flips := int64(0)
	for _, p := range s.proxies {
		p.Set(proxy.Impairment{})
		flips += p.Flipped()
	}
	s.tell("bits flipped between brokers", "%d", flips)
	if flips == 0 {
		s.faults.Add(durability.CE, "no bit was flipped: nothing was shown")
	}
	return nil
}

func silentMachine(ctx context.Context, s *testbed) error {
	for i := range 3 {
		n, err := s.leader(ctx, topic, i)
		if err != nil {
			return err
		}
		since := time.Now()
		if err := errors.Join(s.plug(n, false), s.replaced(ctx, since, n)); err != nil {
			return err
		}
		s.resumedAfterSilence(ctx, since, "a broker fell silent")
		timeutil.Sleep(ctx, 3*time.Second)
		if err := s.plug(n, true); err != nil {
			return err
		}
		if missing := s.waitInSync(ctx); missing != "" {
			s.faults.Add(durability.LV, "%s", missing)
		}
	}
	return nil
}

// cutClients only waits: every connection of the load is a flakyConn.
func cutClients(ctx context.Context, s *testbed) error {
	timeutil.Sleep(ctx, 20*time.Second)
	return nil
}
