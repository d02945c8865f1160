package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// ShareCore binds the brokers that run to the first core, and keeps that busy for a time.
func (s *Stage) ShareCore(ctx context.Context, busyThreads int, d time.Duration) error {
	var core unix.CPUSet
	core.Set(0)

	for _, m := range s.machines {
		err := bindProcess(s.cluster.Pid(m.number), &core)
		if err != nil {
			return err
		}
	}

	busy, cancel := context.WithTimeout(ctx, d)
	defer cancel()

	errs := make([]error, busyThreads)
	var threads sync.WaitGroup
	for i := range busyThreads {
		threads.Go(func() { errs[i] = keepBusy(busy, &core) })
	}

	<-busy.Done()
	threads.Wait()
	return errors.Join(append(errs, ctx.Err())...)
}

// bindProcess binds all threads of a process to some cores. The pid 0 is no process.
func bindProcess(pid int, cores *unix.CPUSet) error {
	if pid == 0 {
		return nil
	}

	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	if err != nil {
		return err
	}

	for _, thread := range threads {
		id, err := strconv.Atoi(thread.Name())
		if err == nil {
			err = unix.SchedSetaffinity(id, cores)
		}
		if err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("bind process %d: %w", pid, err)
		}
	}
	return nil
}

// keepBusy spins on some cores until ctx ends.
func keepBusy(ctx context.Context, cores *unix.CPUSet) error {
	// A thread that stayed locked would end with this goroutine, and so would the brokers that it has started.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	var before unix.CPUSet
	err := errors.Join(unix.SchedGetaffinity(0, &before), unix.SchedSetaffinity(0, cores))
	if err != nil {
		return err
	}

	for ctx.Err() == nil {
	}
	return unix.SchedSetaffinity(0, &before)
}
