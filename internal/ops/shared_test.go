package ops

import (
	"context"
	"testing"
	"testing/synctest"
)

func TestCallersShareOnlyALaterCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls, release := 0, make(chan struct{})
		s := NewShared(func(context.Context) error { calls++; <-release; return nil })
		for range 5 {
			go s.Do(t.Context())
			synctest.Wait()
		}
		close(release)
		if synctest.Wait(); calls != 2 {
			t.Errorf("%d calls, want one for the first caller and one for the rest", calls)
		}
	})
}
