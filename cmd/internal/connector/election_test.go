package connector

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops/connectorstatus"
)

type fakeTable struct{ fake }

func (*fakeTable) Resource() Resource { return Resource{Resource: connectorstatus.Table("/lake/new")} }

var errNotMounted = errors.New("not mounted")

func TestAStandbyWithoutTheTableFails(t *testing.T) {
	t.Parallel()
	session, _ := startSession(t)

	maker := connectorstatus.Report{Connector: "clicks", Copy: "a", State: connectorstatus.Running, PositionIn: "/lake/new"}
	_, err := session.write(t.Context(), []*kgo.Record{maker.Record()})
	must(t, err)

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	results := make(chan error)
	elected := make(chan struct{}, 2)
	runCopy := func() {
		env := session.commandEnv(Declared{Name: "clicks", Connector: &fakeTable{}})
		findTable := func(context.Context) error {
			if env.PositionIn() == "/lake/new" {
				return errNotMounted
			}
			return nil
		}
		results <- WhileElected(ctx, env, findTable, func(term context.Context) error {
			elected <- struct{}{}
			<-term.Done()
			return nil
		})
	}

	go runCopy()
	<-elected
	go runCopy()

	if err := <-results; !errors.Is(err, errNotMounted) {
		t.Errorf("the second copy ends with %v", err)
	}
	cancel()
	<-results
}

func TestAnElectedCopyKnowsOfTheTableThatAnotherHasMade(t *testing.T) {
	t.Parallel()
	session, _ := startSession(t)
	env := session.commandEnv(Declared{Name: "clicks", Connector: &fakeTable{}})
	env.NotePosition("/lake/old")
	env.SetActivity("stands by")

	maker := connectorstatus.Report{Connector: "clicks", Copy: "a", State: connectorstatus.Stopped, PositionIn: "/lake/new"}
	standby := connectorstatus.Report{Connector: "clicks", Copy: "b", State: connectorstatus.Running, PositionIn: "/lake/old"}
	_, err := session.write(t.Context(), []*kgo.Record{maker.Record(), standby.Record()})
	must(t, err)

	var got string
	must(t, WhileElected(t.Context(), env, nil, func(context.Context) error {
		got = env.PositionIn()
		return nil
	}))
	if got != "/lake/new" {
		t.Errorf("the work begins with a position in %q, want /lake/new", got)
	}
	if activity := env.Report().Activity; activity != "" {
		t.Errorf("the elected copy says that it %s", activity)
	}
}
