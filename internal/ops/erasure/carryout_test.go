package erasure_test

import "testing"

func TestAnErasureThatWasStoppedIsNotCleanUntilItIsFinished(t *testing.T) {
	f := start(t)
	f.CreateTopic("t", 1)
	f.put("t", "a", "secret")

	stopped := f.plan(f.byKeys("t", "a"))
	f.check(stopped.Begin(f.ctx))

	isClean := func() bool {
		status, err := f.eraser.Status(f.ctx, stopped.Done.Erasure)
		f.check(err)
		return status.IsClean()
	}

	// The replicas carry out orders oldest first, so they are then done with the stopped one too.
	f.erase(f.byKeys("t", "a"))
	if isClean() {
		t.Error("it is clean although it may lack orders")
	}

	f.check(f.eraser.Finish(f.ctx, stopped.Done.Erasure))
	if !isClean() {
		t.Error("it is not clean once it is finished")
	}
	if f.eraser.Finish(f.ctx, 99) == nil {
		t.Error("an unknown erasure can be finished")
	}
}
