package testutil

import (
	"bytes"
	"context"
	"encoding/binary"
	"testing"
	"time"

	"github.com/millrace/millrace/segment"
)

// LongBatch is a batch over several sectors: what is written behind a short one would
// bring it to the disk with the rest of its sector.
func LongBatch(sequence int32, value uint64) []byte {
	long := append(binary.BigEndian.AppendUint64(nil, value), bytes.Repeat([]byte("sectors "), 250)...)
	return segment.Build([]segment.Record{{Value: long}}, segment.BuildOptions{Producer: &segment.Producer{ID: 9, Sequence: sequence}})
}

// KeepsFor watches that something stays as it is.
func KeepsFor(t *testing.T, d time.Duration, what string, holds func() bool) {
	t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(d); time.Now().Before(end); <-tick.C {
		if !holds() {
			t.Fatalf("no longer: %s", what)
		}
	}
}

// Await returns the outcome of a proposal, or the error of ctx if that ends first.
func Await[R any](ctx context.Context, proposal interface {
	Done() <-chan struct{}
	Result() (R, error)
}) (result R, err error) {
	select {
	case <-proposal.Done():
		return proposal.Result()
	case <-ctx.Done():
		return result, ctx.Err()
	}
}
