package console

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/internal/http/history"
	"github.com/millrace/millrace/server/internal/lag"
	"github.com/millrace/millrace/server/internal/queue/sharegroup"
)

func TestUncountedDeadRecordsAreAProblem(t *testing.T) {
	facts := flowFacts{
		topics: map[string]box{"dead": {}},
		losses: map[string]rules.Loss{"mailer": {Dead: 2, Group: rules.FailedQueue("mailer", "dead")}},
	}
	queue := group{Group: history.Group{ID: "mailer", Type: sharegroup.Type}}

	drawn := facts.groupBox(queue, lag.Lag{Queue: tags.QueueFigures{Dead: 2}})
	if !slices.Contains(drawn.Problems, "Up to 2 dead records") {
		t.Errorf("the queue is drawn as %+v", drawn)
	}
}
