package backup

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/archive/store/storetest"
	"github.com/millrace/millrace/internal/tools/transfer"
)

func TestSmallPartitionsAreUploadedSideBySide(t *testing.T) {
	const topics = 2 * transfer.Parallel

	r := newRig(t)
	for i := range topics {
		name := fmt.Sprint("t", i)
		r.Create(r.Source, name)
		r.Produce(r.Source, name, "a")
	}

	// No chunk is stored until all are in flight.
	var inFlight atomic.Int32
	all := make(chan struct{})
	to := new(storetest.Memory)
	to.Inject(func(_ context.Context, _, name string, serve func() error) error {
		if !strings.HasSuffix(name, ".chunk") {
			return serve()
		}
		if inFlight.Add(1) == topics {
			close(all)
		}

		select {
		case <-all:
			return serve()
		case <-time.After(time.Minute):
			return fmt.Errorf("only %d of %d uploads have begun", inFlight.Load(), topics)
		}
	})

	got(r.saver(r.Source).take(r.Context(), to))
	if inFlight.Load() < topics {
		t.Errorf("%d chunks were uploaded, want %d", inFlight.Load(), topics)
	}
}
