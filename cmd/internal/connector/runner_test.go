package connector

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
)

const (
	running = connectorstatus.Running
	failed  = connectorstatus.Failed
	stopped = connectorstatus.Stopped
	lost    = connectorstatus.Lost
)

func TestAFailedConnectorTriesAgainWhileOthersGoOn(t *testing.T) {
	for name, failure := range map[string]func() error{
		"error":     func() error { return errors.New("no luck") },
		"panic":     func() error { panic("no luck") },
		"early end": func() error { return nil },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var attempts int
				flaky := fake{run: func(ctx context.Context, env *Env) error {
					attempts++
					if attempts <= 2 {
						return failure()
					}
					return work(ctx, env)
				}}
				topic := &fakeTopic{}
				c := topic.start(t, flaky.named("flaky"), fake{}.named("steady"))

				time.Sleep(2*retryAfter - time.Second)
				if got := topic.expect(t, "flaky", failed); got.StateAge != 2*retryAfter-time.Second {
					t.Errorf("it is said to have been failing for %s", got.StateAge)
				}
				topic.expect(t, "steady", running)

				time.Sleep(2 * time.Second)
				if got := topic.expect(t, "flaky", running); got.LastError == "" {
					t.Error("the last error is forgotten")
				}
				c.expectMetrics(t,
					`millrace_connector_restarts_total{connector="flaky",type="fake"} 2`,
					`millrace_connector_state{connector="flaky",state="running",type="fake"} 1`,
					`millrace_connector_state{connector="flaky",state="failed",type="fake"} 0`,
					`millrace_connector_sent_total{connector="steady",type="fake"} 0`)

				c.stop()
				if n := strings.Count(c.log.String(), "has failed"); n != 1 {
					t.Errorf("the same failure is logged %d times", n)
				}
			})
		})
	}
}

func TestAWaitAtTheStartLeavesNoLastError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		missing := Transient(errors.New("the topic does not exist"))
		outage := make(chan struct{})

		var attempts int
		waiting := fake{run: func(ctx context.Context, env *Env) error {
			attempts++
			switch attempts {
			case 1:
				return missing
			case 2:
				env.Running()
				<-outage
				return missing
			}
			return work(ctx, env)
		}}
		topic := &fakeTopic{}
		topic.start(t, waiting.named("lake"))

		time.Sleep(shortPause / 2)
		if got := topic.expect(t, "lake", connectorstatus.Retrying); got.LastError != missing.Error() {
			t.Errorf("while it waits, the last error is %q", got.LastError)
		}

		time.Sleep(shortPause)
		if got := topic.expect(t, "lake", running); got.LastError != "" {
			t.Errorf("once it has started, the last error is %q", got.LastError)
		}

		close(outage)
		time.Sleep(2 * shortPause)
		if got := topic.expect(t, "lake", running); got.LastError != missing.Error() {
			t.Errorf("after a later outage, the last error is %q", got.LastError)
		}
	})
}

func TestAConnectorSoonGoesOnWithARenewedLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var wasRejected bool
		rejectedOnce := fake{run: func(ctx context.Context, env *Env) error {
			if wasRejected {
				return work(ctx, env)
			}
			wasRejected = true
			return &client.SecurityError{Kind: client.ErrCredentials}
		}}

		topic := &fakeTopic{}
		topic.start(t, rejectedOnce.named("billing"))
		time.Sleep(shortPause + time.Second)
		topic.expect(t, "billing", running)
	})
}

func TestReportsGoOnWithARenewedLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		topic := &fakeTopic{}
		c := topic.start(t, fake{}.named("billing"))
		time.Sleep(time.Second)

		c.backend.setOldLogin(true)
		time.Sleep(time.Minute)
		topic.expect(t, "billing", running)
	})
}

func TestAStopWaitsForWorkButNotForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		taking := func(d time.Duration) fake {
			return fake{run: func(ctx context.Context, env *Env) error {
				work(ctx, env)
				time.Sleep(d)
				return nil
			}}
		}
		topic := &fakeTopic{}
		c := topic.start(t, taking(10*time.Second).named("slow"), taking(time.Minute).named("stuck"))
		time.Sleep(time.Second)

		begin := time.Now()
		err := c.stop()
		if err == nil || !strings.HasPrefix(err.Error(), "stuck did not finish") || time.Since(begin) != StopWithin {
			t.Errorf("after %s the error is %v", time.Since(begin), err)
		}

		time.Sleep(time.Hour)
		topic.expect(t, "slow", stopped)
		topic.expect(t, "stuck", stopped)
	})
}

func TestConnectorsGoOnWhileNoReportCanBeWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		topic := &fakeTopic{}
		c := topic.start(t, fake{}.named("billing"))
		time.Sleep(time.Second)

		c.backend.setDown(errors.New("no leader"))
		time.Sleep(time.Minute)
		topic.expect(t, "billing", lost)
		c.expectMetrics(t,
			`millrace_connector_state{connector="billing",state="running",type="fake"} 0`,
			`millrace_connector_state{connector="billing",state="lost",type="fake"} 1`,
			`millrace_connector_report_failures_total 12`)

		c.backend.setDown(nil)
		time.Sleep(connectorstatus.Interval)
		topic.expect(t, "billing", running)
		c.expectMetrics(t, `millrace_connector_state{connector="billing",state="running",type="fake"} 1`)

		c.stop()
		if n := strings.Count(c.log.String(), "no report can be written"); n != 1 {
			t.Errorf("the outage is logged %d times", n)
		}
	})
}

func TestReportsOfDeadCopiesDoNotPileUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		topic := &fakeTopic{ahead: -time.Hour}
		crashAfterASecond := func(name string) {
			c := topic.start(t, fake{}.named(name))
			time.Sleep(time.Second)
			c.backend.setDown(errors.New("killed"))
			c.stop()
		}

		crashAfterASecond("other")
		for range 20 {
			crashAfterASecond("billing")
			time.Sleep(time.Minute)
		}

		if got := topic.expect(t, "billing", lost); len(got.Dead) != 1 {
			t.Errorf("%d dead copies have a report; want only the last", len(got.Dead))
		}
		topic.expect(t, "other", lost)
	})
}

func TestLaterCopiesKnowThatThereWasAPosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		topic := &fakeTopic{}
		runAndCrash := func(after time.Duration, f fake) {
			c := topic.start(t, f.named("billing"))
			time.Sleep(after)
			c.backend.setDown(errors.New("killed"))
			c.stop()
			time.Sleep(time.Hour)
		}

		runAndCrash(time.Second, fake{identity: "old target", run: func(ctx context.Context, env *Env) error {
			if env.PositionIn() == "orders" {
				t.Error("the first copy knows of a position")
			}
			env.NotePosition("orders")
			return work(ctx, env)
		}})

		// This copy never runs, and dies right after it has removed the report of the first.
		runAndCrash(minReportGap/2, fake{check: func(context.Context, *Env) []error { return []error{errors.New("a wrong secret")} }})
		if got := topic.status(t, "billing"); len(got.Dead) != 1 {
			t.Errorf("%d copies have a report; want only the last", len(got.Dead))
		}

		var inOrders, inPayments bool
		runAndCrash(time.Second, fake{identity: "new target", run: func(ctx context.Context, env *Env) error {
			inOrders = env.PositionIn() == "orders"
			inPayments = env.PositionIn() == "payments"
			return work(ctx, env)
		}})
		if !inOrders || inPayments {
			t.Errorf("a position in orders: %t, and in payments: %t; want only the first", inOrders, inPayments)
		}
	})
}

func TestAnErrorAgesWhileTheConnectorWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := NewEnv(fake{}.named("billing"), Cluster{}, slog.New(slog.DiscardHandler))
		expectAge := func(want float64) {
			t.Helper()
			if got := env.Report().LastErrorAgeSeconds; got != want {
				t.Errorf("the error is %v seconds old; want %v", got, want)
			}
		}

		env.Retrying(errors.New("status 429"))
		time.Sleep(time.Minute)
		env.Retrying(errors.New("status 429"))
		expectAge(60)

		env.Retrying(errors.New("status 503"))
		expectAge(0)

		time.Sleep(time.Minute)
		env.NoteError(errors.New("status 503"))
		expectAge(0)
	})
}

func TestTwoDefinitionsOfANameNeverRunTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var toOld, toNew atomic.Int32
		sendingTo := func(target string, own, other *atomic.Int32) Declared {
			return fake{identity: target, run: func(ctx context.Context, env *Env) error {
				own.Add(1)
				defer own.Add(-1)
				if other.Load() > 0 {
					t.Errorf("%s starts while the other definition runs", target)
				}
				return work(ctx, env)
			}}.named("billing")
		}
		previous, next := sendingTo("old", &toOld, &toNew), sendingTo("new", &toNew, &toOld)

		topic := &fakeTopic{}
		first, second := topic.start(t, previous), topic.start(t, previous)
		time.Sleep(time.Second)
		waiting := topic.start(t, next)
		time.Sleep(time.Minute)

		if got := topic.expect(t, "billing", failed); !strings.Contains(got.LastError, "another source or target") {
			t.Errorf("the error is %q", got.LastError)
		}
		if status, _ := waiting.get("/readyz"); status != http.StatusOK {
			t.Error("the waiting copy is not ready, so a rolling update would never stop the others")
		}

		// After an outage of the cluster, the waiting copy is the first to report.
		resumes := []func(){waiting.backend.hang(), first.backend.hang(), second.backend.hang()}
		time.Sleep(connectorstatus.Expiry + 45*time.Second)
		for _, resume := range resumes {
			resume()
			time.Sleep(4 * time.Second)
		}

		first.stop()
		time.Sleep(time.Minute)
		second.stop()
		time.Sleep(2*shortPause + time.Second)
		topic.expect(t, "billing", running)
		waiting.stop()

		// Of two that start at the same moment, one wins.
		topic.start(t, previous)
		topic.start(t, next)
		time.Sleep(time.Minute)
		if n := toOld.Load() + toNew.Load(); n != 1 {
			t.Errorf("%d copies run", n)
		}
	})
}

func TestACopyIsReadyOnceItsChecksHavePassed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var repaired atomic.Bool
		broken := fake{
			check: func(context.Context, *Env) []error {
				if !repaired.Load() {
					return []error{errors.New("a wrong secret")}
				}
				return nil
			},
			run: func(context.Context, *Env) error { return errors.New("an outage") },
		}
		c := (&fakeTopic{}).start(t, broken.named("billing"), fake{}.named("other"))

		time.Sleep(time.Second)
		if status, body := c.get("/readyz"); status != http.StatusServiceUnavailable || strings.Contains(body, "billing") {
			t.Errorf("/readyz gives %d %q", status, body)
		}
		if status, _ := c.get("/livez"); status != http.StatusOK {
			t.Errorf("/livez gives %d", status)
		}

		repaired.Store(true)
		time.Sleep(retryAfter)
		if status, _ := c.get("/readyz"); status != http.StatusOK {
			t.Errorf("after the repair /readyz gives %d", status)
		}
	})
}

func TestAReaderWhoseClockIsAheadSeesLiveCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		topic := &fakeTopic{ahead: -time.Hour}
		expect := func(want connectorstatus.State, within time.Duration) {
			t.Helper()
			begin := time.Now()
			got, err := currentState(t.Context(), topic.connect(), connectorstatus.Log{}, time.Now)
			if err != nil || got[0].State != want || time.Since(begin) > within {
				t.Errorf("after %s: %+v, %v; want %s within %s", time.Since(begin), got, err, want, within)
			}
		}

		c := topic.start(t, fake{}.named("billing"))
		time.Sleep(time.Second)
		expect(running, connectorstatus.Interval)

		c.backend.setDown(errors.New("cut off"))
		expect(lost, connectorstatus.Interval+time.Second)

		c.backend.setDown(nil)
		c.stop()
		expect(stopped, 0)
	})
}

func TestOnlyTransientProblemsAreRetriedSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isBack atomic.Bool
		having := func(problems ...error) fake {
			return fake{check: func(_ context.Context, env *Env) []error {
				env.Advise("limit the slot of " + env.Name)
				if isBack.Load() {
					return nil
				}
				return problems
			}}
		}

		down := Transient(errors.New("the database is down"))
		topic := &fakeTopic{}
		c := topic.start(t, having(down, down).named("waiting"), having(down, errors.New("no key")).named("broken"))

		time.Sleep(5 * time.Second)
		if got := topic.expect(t, "waiting", connectorstatus.Retrying); len(got.Warnings) > 0 {
			t.Errorf("the advice has become a warning: %q", got.Warnings)
		}

		isBack.Store(true)
		time.Sleep(shortPause)
		topic.expect(t, "waiting", running)
		topic.expect(t, "broken", failed)

		c.stop()
		if n := strings.Count(c.log.String(), "limit the slot of waiting"); n != 1 {
			t.Errorf("the advice is logged %d times", n)
		}
	})
}

func TestAStandbyHidesNoFiguresAndOnlyGaugesOutlastAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		capturing := fake{run: func(_ context.Context, env *Env) error {
			env.SetActivity("copies public.orders")
			env.SetGauge("held", 7)
			env.SetLag(time.Second)
			env.Snapshotting()
			time.Sleep(10 * time.Second)
			return errors.New("the slot is lost")
		}}
		standingBy := fake{run: func(ctx context.Context, env *Env) error {
			env.SetGauge("held", 99)
			env.SetGauge("held", -1)
			return work(ctx, env)
		}}

		topic := &fakeTopic{}
		c := topic.start(t, capturing.named("shop"))
		topic.start(t, standingBy.named("shop"))
		time.Sleep(time.Second)

		got := topic.expect(t, "shop", connectorstatus.Snapshotting)
		activity := got.Copies[0].Activity + got.Copies[1].Activity
		if got.Gauges["held"] != 7 || got.LagSeconds == nil || activity != "copies public.orders" {
			t.Errorf("while it captures: %+v", got)
		}
		c.expectMetrics(t,
			`millrace_connector_held{connector="shop",type="fake"} 7`,
			`millrace_connector_state{connector="shop",state="snapshotting",type="fake"} 1`)

		time.Sleep(10 * time.Second)
		got = topic.expect(t, "shop", failed)
		activity = got.Copies[0].Activity + got.Copies[1].Activity
		if got.Gauges["held"] != 7 || got.LagSeconds != nil || activity != "" {
			t.Errorf("after its failure: %+v", got)
		}

		c.stop()
		if _, metrics := c.get("/metrics"); strings.Contains(metrics, "connector_held") {
			t.Error("the metrics have a gauge that is not known")
		}
	})
}

func TestAnOutageOfTheClusterFailsNoConnector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var wasDeposed bool
		deposedOnce := fake{run: func(ctx context.Context, env *Env) error {
			if wasDeposed {
				return work(ctx, env)
			}
			wasDeposed = true
			return Transient(errors.New("deposed"))
		}}

		topic := &fakeTopic{}
		c := topic.start(t, deposedOnce.named("shop"))
		time.Sleep(time.Second)
		c.backend.setDown(client.Typed(&net.OpError{Op: "dial", Err: errors.New("refused")}))
		time.Sleep(time.Minute)

		c.backend.setDown(nil)
		time.Sleep(othersResumeWithin + 2*shortPause)
		topic.expect(t, "shop", running)
		c.expectMetrics(t, `millrace_connector_restarts_total{connector="shop",type="fake"} 0`)
	})
}

func TestASlowBrokerFailsNoStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slowCheck := fake{check: func(context.Context, *Env) []error {
			time.Sleep(2 * time.Second)
			return nil
		}}
		topic := &fakeTopic{}
		c := topic.start(t, slowCheck.named("shop"))

		time.Sleep(time.Second)
		resume := c.backend.hang()
		time.Sleep(prepareWithin)
		c.expectMetrics(t, `millrace_connector_state{connector="shop",state="retrying",type="fake"} 1`)

		resume()
		time.Sleep(time.Minute)
		topic.expect(t, "shop", running)
	})
}

// foreignOwner is a connector whose resource belongs to another cluster.
type foreignOwner struct{ isTouched bool }

func (o *foreignOwner) Resource() Resource {
	return Resource{Protect: func(context.Context, *Env) error {
		o.isTouched = true
		return nil
	}}
}

func TestATrialTouchesNoResourceBeforeItsChecksPass(t *testing.T) {
	refused := fake{check: func(context.Context, *Env) []error { return []error{errors.New("another cluster's")} }}

	for _, isTrial := range []bool{false, true} {
		owner := &foreignOwner{}
		declared := refused.named("shop")
		declared.Connector = struct {
			fake
			*foreignOwner
		}{refused, owner}

		r := newRunner(new(fakeTopic).connect(), Cluster{}, []Declared{declared}, "test", slog.New(slog.DiscardHandler))
		r.IsTrial = isTrial
		err := r.attempt(t.Context(), r.tasks[0])

		if err == nil || owner.isTouched == isTrial {
			t.Errorf("trial %t: touched %t, error %v", isTrial, owner.isTouched, err)
		}
	}
}
