package records

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/opentxn"
	"github.com/millrace/millrace/internal/protocol"
)

// produceTransaction is produce --transactional.
type produceTransaction struct {
	on      bool
	id      string
	timeout time.Duration
}

func (t *produceTransaction) addFlags(c *cobra.Command) {
	c.Flags().BoolVar(&t.on, "transactional", false, "write all of the input in one transaction, or none of it")
	c.Flags().StringVar(&t.id, "transactional-id", "", "--transactional under this `ID`, which fences an earlier run that has it (default: a new one)")
	app.DurationVar(c.Flags(), &t.timeout, "transaction-timeout", time.Minute, "with --transactional: abort unless all is written within this time")
	// Runs that took an id from the environment would fence each other.
	app.CommandLineOnly(c, "transactional", "transactional-id", "transaction-timeout")
}

// check reads the flags.
func (t *produceTransaction) check(cmd *cobra.Command) error {
	named := cmd.Flags().Changed("transactional-id")
	switch t.on = t.on || named; {
	case !t.on && cmd.Flags().Changed("transaction-timeout"):
		return app.Usagef("--transaction-timeout needs --transactional").WithHint("add --transactional, or bound the wait for the cluster with --timeout")
	case t.timeout < time.Millisecond || t.timeout.Milliseconds() > math.MaxInt32:
		return app.Usagef("--transaction-timeout %s is not between 1ms and 24 days", t.timeout)
	case named && (t.id == "" || len(t.id) > math.MaxInt16):
		return app.Usagef("--transactional-id has %s, and takes 1 to %d", app.Count(len(t.id), "byte"), math.MaxInt16)
	case t.on && !named:
		t.id = protocol.TemporaryIDPrefix + strings.ToLower(rand.Text()[:16])
	}
	return nil
}

// transact produces the input in one transaction, and says what became of it.
func (o *produceOptions) transact(ctx context.Context, p *production, produce func(context.Context) error) error {
	limited, done := o.app.Limit(ctx)
	transactor, err := p.client.Transactor(limited, o.transaction.id, client.TransactionTimeout(o.transaction.timeout), client.CommitTimeout(o.app.Timeout))
	done()
	if errors.Is(err, kerr.InvalidTransactionTimeout) {
		return app.Advise(fmt.Errorf("--transaction-timeout %s: %w", o.transaction.timeout, errors.Unwrap(err)),
			"choose a shorter one; see the limit with: millrace cluster config get transaction.max.timeout.ms")
	} else if err != nil {
		return err
	}
	var receipts bytes.Buffer // an offset means nothing until it is committed
	var own error
	p.out = &receipts
	o.app.OutliveTerminal()
	uncommitted := &app.Parting{Code: app.ExitInterrupted, Say: o.sayLeftOpen}
	o.app.Parting.Store(uncommitted)
	err = transactor.Transact(ctx, func(within context.Context) error {
		if own = produce(within); own == nil {
			o.awaitSignal(within)
		}
		if ctx.Err() == nil && within.Err() != nil && (own == nil || errors.As(own, new(*app.Silent))) {
			own = o.timedOut()
		}
		if own == nil && within.Err() == nil { // the commit follows
			o.app.Parting.Store(o.unknown(p, errors.New("a second signal ended the wait for the commit")))
		}
		return own
	})
	switch {
	case err == nil:
		o.committed(p, transactor, receipts.Bytes())
		return nil
	case errors.Is(err, client.ErrOutcomeUnknown):
		unknown := o.unknown(p, noResponse(err))
		o.app.Parting.Store(unknown)
		unknown.Say()
		return &app.Silent{Code: unknown.Code}
	}
	o.app.Parting.Store(uncommitted)
	transactor.Close() // waits until consumers can go on
	fmt.Fprintln(o.app.Err, "produced 0 records: the transaction was aborted")
	if err = o.explainAbort(err, own); errors.Is(context.Cause(ctx), app.ErrHangup) && errors.As(err, new(*app.Silent)) {
		return &app.Silent{Code: app.ExitHangup}
	}
	return err
}

// noResponse words the error of a commit. It wraps nothing, since the cause may be a definite error
// of a second attempt.
func noResponse(err error) error {
	if last := lastAnswer(err); last != nil {
		return fmt.Errorf("the commit was not confirmed: %s", app.OneLine(last))
	}
	return errors.New("the commit got no response in time")
}

// committed says that the transaction is committed. Nothing that fails now may change the exit
// code, or a script would produce the records again.
func (o *produceOptions) committed(p *production, transactor *client.Transactor, receipts []byte) {
	sent, _ := p.counts()
	say := sync.OnceFunc(func() { fmt.Fprintf(o.app.Err, "produced %s in one transaction\n", app.Count(sent, "record")) })
	const incomplete = "the transaction is committed, but the output of -o is incomplete: %s"
	o.app.Parting.Store(&app.Parting{Code: app.ExitOK, Say: func() {
		if say(); len(receipts) > 0 {
			o.app.Notef(incomplete, "a second signal came")
		}
	}})
	transactor.Close() // waits until consumers can read what was committed
	if say(); len(receipts) > 0 {
		if err := o.app.Write(receipts); err != nil {
			o.app.Notef(incomplete, app.OneLine(err))
		}
	}
	o.app.Parting.Store(&app.Parting{Code: app.ExitOK, Say: say})
}

// unknown is the end of a run that may have committed, with or without a signal.
func (o *produceOptions) unknown(p *production, why error) *app.Parting {
	sent, _ := p.counts()
	hint := "all of the records are committed, or none; before you produce them again, see: " + opentxn.Command("describe", o.transaction.id) +
		" (PrepareCommit or CompleteCommit: all; PrepareAbort or CompleteAbort: none; Ongoing: not decided yet)"
	return &app.Parting{Code: app.ExitUnreachable, Say: sync.OnceFunc(func() {
		fmt.Fprintf(o.app.Err, "%s: outcome unknown\n", app.Count(sent, "record"))
		o.app.Explain(app.Advise(fmt.Errorf("%w: %w", client.ErrOutcomeUnknown, why), hint))
	})}
}

// sayLeftOpen is for a second signal that does not wait for the abort.
func (o *produceOptions) sayLeftOpen() {
	fmt.Fprintln(o.app.Err, "produced 0 records: the transaction was not committed")
	o.app.Notef("consumers may wait for it until its timeout of %s; end it now with: %s", o.transaction.timeout, opentxn.AbortCommand(o.transaction.id))
}

// awaitSignal gives a signal the time to arrive. Ctrl-C also ends the program that writes to the
// pipe, and that end of the input must not be taken for a reason to commit.
func (o *produceOptions) awaitSignal(ctx context.Context) {
	if slices.ContainsFunc(o.files, func(f inputFile) bool { return !f.regular }) {
		select {
		case <-ctx.Done():
		case <-time.After(app.EchoWithin):
		}
	}
}

func (o *produceOptions) timedOut() error {
	return app.Advise(app.Late(fmt.Errorf("the input was not written within the transaction's timeout of %s", o.transaction.timeout)),
		"raise --transaction-timeout, or split the input; consumers wait while a transaction is open")
}

// explainAbort is the error of a transaction that was not committed. own is what ended the
// production, or nil if the commit was rejected.
func (o *produceOptions) explainAbort(err, own error) error {
	switch {
	case errors.Is(err, client.ErrFenced):
		return app.Advise(fmt.Errorf("the producer with transactional id %q was fenced", o.transaction.id),
			"another producer has taken the id, or somebody ran millrace txn abort").Named(kerr.ProducerFenced.Message)
	case errors.Is(own, client.ErrOutcomeUnknown): // of a record, which the abort has settled
		return app.Late(errors.Join(errStalled, lastAnswer(own)))
	case own != nil:
		return own
	case errors.Is(err, app.ErrInterrupted), errors.Is(err, app.ErrTerminated), errors.Is(err, app.ErrHangup):
		return &app.Silent{Code: app.ExitInterrupted}
	}
	return err
}
