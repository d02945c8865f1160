package main

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// A preciseTimer sleeps on a timer of the kernel. An idle Go program wakes from time.Sleep up to a
// millisecond late, which is the whole delay of a round trip of 2 ms.
type preciseTimer struct {
	descriptor int
	file       *os.File
}

func newPreciseTimer() (preciseTimer, error) {
	descriptor, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return preciseTimer{}, fmt.Errorf("create a timer: %w", err)
	}
	return preciseTimer{descriptor, os.NewFile(uintptr(descriptor), "timer")}, nil
}

func (t preciseTimer) sleep(d time.Duration) error {
	if d <= 0 {
		return nil
	}

	setting := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}
	if err := unix.TimerfdSettime(t.descriptor, 0, &setting, nil); err != nil {
		return fmt.Errorf("set a timer: %w", err)
	}

	var expirations [8]byte
	_, err := t.file.Read(expirations[:])
	return err
}

func (t preciseTimer) close() { t.file.Close() }
