//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/timeutil"
)

// pausedLeader suspends a leader for 30 s. When it resumes it does not know that it was replaced,
// and must serve no stale read, not even for a request that was already waiting.
func pausedLeader(ctx context.Context, s *testbed) error {
	n, err := s.leader(ctx, topic, 0)
	if err != nil {
		return err
	}
	since := time.Now()
	if err := errors.Join(s.pause(n), s.replaced(ctx, since, n)); err != nil {
		return err
	}
	s.resumedAfterSilence(ctx, since, "a leader was paused")
	timeutil.Sleep(ctx, 30*time.Second-time.Since(since))
	ends, err := s.admin.ListEndOffsets(ctx, topic) // from the new leaders
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return fmt.Errorf("list the ends of the logs: %w", err)
	}
	asking, stop := context.WithTimeout(ctx, 3*time.Second)
	defer stop()
	var asked sync.WaitGroup
	asked.Go(func() { s.mustServeNothingStale(asking, n, ends) })
	timeutil.Sleep(ctx, 200*time.Millisecond) // so that the first request is waiting at the broker
	err = s.resume(n)
	asked.Wait()
	return err
}

// mustServeNothingStale asks one broker for the ends of all partitions, until ctx ends. The broker
// may reject the request, or lead again, but must not report less than the others did before.
func (s *testbed) mustServeNothingStale(ctx context.Context, n int, ends kadm.ListedOffsets) {
	refused, answered := 0, 0
	for ctx.Err() == nil {
		request := kmsg.NewPtrListOffsetsRequest()
		request.ReplicaID = -1
		wanted := kmsg.NewListOffsetsRequestTopic()
		wanted.Topic = topic
		for number := range int32(partitions) {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.Timestamp = number, -1
			wanted.Partitions = append(wanted.Partitions, p)
		}
		request.Topics = append(request.Topics, wanted)
		response, err := request.RequestWith(ctx, s.client.Broker(n))
		if err != nil {
			timeutil.Sleep(ctx, 10*time.Millisecond)
			continue
		}
		for _, t := range response.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode != 0 {
					refused++
					continue
				}
				answered++
				if end, ok := ends.Lookup(topic, p.Partition); ok && p.Offset < end.Offset {
					s.faults.Add(durability.MN, "broker %d says that partition %d ends at %d, others said %d before", n, p.Partition, p.Offset, end.Offset)
				}
			}
		}
	}
	s.tell("what the broker that was paused refused and answered", "%d, %d", refused, answered)
	if refused+answered == 0 {
		s.faults.Add(durability.CE, "the broker that was paused was never asked: nothing was shown")
	}
}

func pauseAll(ctx context.Context, s *testbed) error {
	for _, n := range s.others() {
		if err := s.pause(n); err != nil {
			return err
		}
	}
	timeutil.Sleep(ctx, time.Minute)
	since := time.Now()
	for _, n := range s.others() {
		if err := s.resume(n); err != nil {
			return err
		}
	}
	s.resumed(ctx, since, "all brokers were paused")
	return nil
}

// starved puts all brokers on one core, with as many busy threads beside them as
// there are brokers.
func starved(ctx context.Context, s *testbed) error {
	return s.keepsLeaders(ctx, "one core had to do for everything", func() error {
		if err := s.shareOneCore(); err != nil {
			return err
		}
		busy, stop := context.WithTimeout(ctx, 40*time.Second)
		defer stop()
		var neighbours sync.WaitGroup
		for range s.cluster.Nodes() {
			neighbours.Go(func() { burn(busy, 0) })
		}
		neighbours.Wait()
		return nil
	})
}

// shareOneCore binds all brokers to core 0.
func (s *testbed) shareOneCore() error {
	for _, n := range s.others() {
		if err := pinAll(s.cluster.Pid(n), 0); err != nil {
			return err
		}
	}
	return nil
}

// pinAll binds all threads of a process to one core.
func pinAll(pid, core int) error {
	var set unix.CPUSet
	set.Set(core)
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	if err != nil {
		return fmt.Errorf("threads of process %d: %w", pid, err)
	}
	for _, thread := range threads {
		id, err := strconv.Atoi(thread.Name())
		if err != nil {
			continue
		}
		if err := unix.SchedSetaffinity(id, &set); err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("bind process %d to core %d: %w", pid, core, err)
		}
	}
	return nil
}

// burn keeps a core busy until ctx ends.
func burn(ctx context.Context, core int) {
	// The thread must not end with this goroutine, as it would if it stayed locked: brokers
	// that it started would be killed with it (Pdeathsig).
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var before, set unix.CPUSet
	set.Set(core)
	if err := errors.Join(unix.SchedGetaffinity(0, &before), unix.SchedSetaffinity(0, &set)); err != nil {
		return
	}
	defer func() { _ = unix.SchedSetaffinity(0, &before) }()
	for x := uint64(1); ctx.Err() == nil; {
		for range 100_000 {
			x = x*6364136223846793005 + 1
		}
	}
}
