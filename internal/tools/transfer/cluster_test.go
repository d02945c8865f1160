package transfer

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestATimeoutDoesNotHideWhyARequestWasRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &Cluster{Side: Source, Timeout: time.Second}
		attempts := 0

		err := c.Do(t.Context(), "read", func(ctx context.Context) error {
			attempts++
			if attempts == 1 {
				return kerr.LeaderNotAvailable
			}
			<-ctx.Done()
			return ctx.Err()
		})

		if !errors.Is(err, kerr.LeaderNotAvailable) {
			t.Errorf("got %v, want the first attempt's error", err)
		}
	})
}
