package erasure_test

import "testing"

func TestAnErasureThatWasStoppedIsNotCleanUntilItIsRunAgain(t *testing.T) {
	f := start(t)
	f.CreateTopic("t", 1)
	f.put("t", "a", "secret")
	f.put("t", "b", "other")

	stopped := f.plan(f.byKeys("t", "a"))
	f.check(stopped.Begin(f.ctx))

	isClean := func() bool {
		status, err := f.eraser.Status(f.ctx, stopped.Done.Erasure)
		f.check(err)
		return status.IsClean()
	}

	// The replicas carry out orders oldest first, so they are then done with the stopped one too.
	f.erase(f.byKeys("t", "b"))
	if isClean() {
		t.Error("an erasure of another key has finished it")
	}

	f.erase(f.byKeys("t", "a"))
	if !isClean() {
		t.Error("the same erasure has not finished it")
	}
}
