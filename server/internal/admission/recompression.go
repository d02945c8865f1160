package admission

import (
	"context"
	"time"
)

// RecompressionBudget is the memory for the bytes by which batches grow when the broker stores them
// with a weaker codec than their producer's. It is safe for concurrent use.
//
// TryReserve leaves the last quarter of the budget to Reserve. The caller must hold what Reserve
// gives it only while it waits for nothing but that batch's own outcome, so that Reserve cannot
// deadlock with the holders of the rest.
type RecompressionBudget struct{ budget budget }

// TryReserve reserves n bytes if that leaves a quarter of the budget free and no batch waits.
func (r *RecompressionBudget) TryReserve(n int64) bool { return r.budget.tryAcquireSpare(n) }

// Reserve waits in FIFO order for n bytes, which count as a quarter of the budget at most. It
// returns how many to release. It fails if ctx has ended, even if there is room.
func (r *RecompressionBudget) Reserve(ctx context.Context, n int64) (int64, error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	n = min(n, r.budget.size/4)
	if err := r.budget.acquire(ctx, n, 0, neverGiveUp); err != nil {
		return 0, err
	}
	return n, nil
}

// Release returns n bytes to the budget.
func (r *RecompressionBudget) Release(n int64) { r.budget.release(n) }

func neverGiveUp(bool, time.Duration) error { return nil }
