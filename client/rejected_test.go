package client

import (
	"context"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// TestRejectedForGood: only such an error may end a Run with ExactlyOnce.
func TestRejectedForGood(t *testing.T) {
	for cause, want := range map[error]bool{
		Typed(kerr.InvalidRecord):           true,
		Typed(kerr.UnknownTopicOrPartition): true,
		Typed(kerr.IllegalGeneration):       false,
		Typed(kerr.InvalidProducerEpoch):    false,
		Typed(kerr.ConcurrentTransactions):  false,
		// A rebalance has canceled the attempt while it waited for a coordinator.
		fmt.Errorf("%w (%w)", Typed(kerr.NotCoordinator), context.Canceled): false,
	} {
		if got := rejectedForGood(new(txnProducer).failed(ErrAborted, cause)); got != want {
			t.Errorf("%v: %t", cause, got)
		}
	}
}
