//go:build linux

package chaos

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/timeutil"
)

// fullDisk fills a broker's disk for a while. The others keep serving. The broker must neither exit
// nor lose data, and must recover by itself when there is space again.
func fullDisk(ctx context.Context, s *testbed, n int) error {
	if err := s.volumes[n-1].Fill(); err != nil {
		return err
	}
	since := time.Now()
	s.resumed(ctx, since, "the disk was full")
	timeutil.Sleep(ctx, 5*time.Second)
	s.mustStayUp(n, "its disk was full")
	since = time.Now()
	if err := s.volumes[n-1].Empty(); err != nil {
		return err
	}
	s.resumed(ctx, since, "the disk has space again")
	return nil
}

func fullLeader(ctx context.Context, s *testbed) error {
	n, err := s.leader(ctx, topic, 0)
	if err != nil {
		return err
	}
	return fullDisk(ctx, s, n)
}

func fullFollower(ctx context.Context, s *testbed) error {
	leader, err := s.leader(ctx, topic, 0)
	if err != nil {
		return err
	}
	return fullDisk(ctx, s, s.others(leader)[0])
}

// startWithFullDisk restarts a broker whose disk is full. It may wait for space or exit with an
// error, but it must recover fully once there is space.
func startWithFullDisk(ctx context.Context, s *testbed) error {
	n, err := s.leader(ctx, topic, 0)
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.mayEnd[n] = true
	s.mu.Unlock()
	if err := s.cluster.Kill(n); err != nil {
		return err
	}
	s.resumed(ctx, time.Now(), "SIGKILL of a leader")
	if err := s.volumes[n-1].Fill(); err != nil {
		return err
	}
	for range 3 {
		if err := s.cluster.StartNode(n); err != nil {
			return err
		}
		timeutil.Sleep(ctx, 2*time.Second)
	}
	s.tell("the broker with a full disk runs", "%t", s.cluster.Running(n))
	if err := s.volumes[n-1].Empty(); err != nil {
		return err
	}
	since := time.Now()
	if err := s.restart(ctx, n); err != nil {
		return err
	}
	s.note("ready after there is space", time.Since(since))
	return nil
}

// hungLeader freezes a leader's disk. The others must take over within 3 s, although the broker
// still responds to every ping.
func hungLeader(ctx context.Context, s *testbed) error {
	for i := range 3 {
		n, err := s.leader(ctx, topic, i)
		if err != nil {
			return err
		}
		if err := s.volumes[n-1].Freeze(); err != nil {
			return err
		}
		since := time.Now()
		if _, err := s.leader(ctx, topic, i, n); err != nil {
			return err
		}
		s.note("another leader after the disk hung", time.Since(since))
		s.resumed(ctx, since, "the disk hung")
		timeutil.Sleep(ctx, 5*time.Second)
		s.mustStayUp(n, "its disk hung")
		if err := s.volumes[n-1].Thaw(); err != nil {
			return err
		}
		timeutil.Sleep(ctx, 2*time.Second)
	}
	return nil
}

func hungFollower(ctx context.Context, s *testbed) error {
	leader, err := s.leader(ctx, topic, 0)
	if err != nil {
		return err
	}
	n := s.others(leader)[0]
	if err := s.volumes[n-1].Freeze(); err != nil {
		return err
	}
	since := time.Now()
	s.resumed(ctx, since, "the disk of a follower hung")
	timeutil.Sleep(ctx, 30*time.Second)
	return s.volumes[n-1].Thaw()
}

// slowDisks makes syncs take up to 200 ms everywhere, which must not cause an election.
func slowDisks(ctx context.Context, s *testbed) error {
	return s.keepsLeaders(ctx, "the disks were slow", func() error {
		return s.slowSyncs(ctx, 40*time.Second)
	})
}

// slowSyncs makes syncs take up to 200 ms on all disks, and returns when that is over.
func (s *testbed) slowSyncs(ctx context.Context, lasting time.Duration) error {
	slow, stop := context.WithTimeout(ctx, lasting)
	defer stop()
	errs := make(chan error, len(s.volumes))
	for _, v := range s.volumes {
		go func() { errs <- v.Slow(slow, 200*time.Millisecond, 20*time.Millisecond) }()
	}
	for range s.volumes {
		if err := <-errs; err != nil {
			return err
		}
	}
	return nil
}
