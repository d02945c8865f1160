package apitest

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Must fails the test if there is an error.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Succeeded reports whether there was no error. An error that is not that of an election in progress
// fails the test.
func Succeeded(t testing.TB, err error) bool {
	t.Helper()
	if !errors.Is(err, kerr.NotLeaderForPartition) && !errors.Is(err, kerr.LeaderNotAvailable) && !errors.Is(err, kerr.OffsetNotAvailable) {
		Must(t, err)
	}
	return err == nil
}

// Eventually polls until the condition holds.
func Eventually(t testing.TB, what string, condition func() bool) {
	t.Helper()
	deadline := time.Now().Add(time.Minute)
	for !condition() {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
		<-time.After(time.Millisecond)
	}
}

// Elapse lets virtual time go by.
func Elapse(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}
