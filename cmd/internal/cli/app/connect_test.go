package app

import (
	"testing"
	"time"
)

// TestOneTimeout: --timeout bounds a command as a whole, not each of its steps.
func TestOneTimeout(t *testing.T) {
	a := &App{Left: time.Hour}
	_, done := a.Limit(t.Context())
	if done(); a.Left >= time.Hour {
		t.Error("the first step has cost nothing")
	}
	a.Left = 0
	second, done := a.Limit(t.Context())
	defer done()
	if second.Err() == nil {
		t.Error("there is time for a second step")
	}
}

// TestQuestionPause: dead brokers are passed over at once, and the twenty tries of the client
// last as long as it goes on trying, which is 30 seconds.
func TestQuestionPause(t *testing.T) {
	var waited time.Duration
	for failures := 1; failures <= 20; failures++ {
		waited += QuestionPause(failures)
		if failures == 5 && waited > 500*time.Millisecond {
			t.Errorf("five dead brokers take %s", waited)
		}
	}
	if waited < 30*time.Second {
		t.Errorf("the tries are used up after %s", waited)
	}
}
