package debug

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/opentxn"
	"github.com/millrace/millrace/cmd/internal/doctor"
	"github.com/millrace/millrace/cmd/internal/grouptext"
)

const (
	// oldTransaction is the age from which the doctor warns, whatever a transaction's timeout is.
	oldTransaction = 5 * time.Minute
	// overdueTransaction is how long after its timeout a transaction should have ended.
	overdueTransaction = time.Minute
)

// transactions finds what keeps consumers with read_committed waiting.
func (o *doctorOptions) transactions(ctx context.Context, route doctor.Route) (stuck []doctor.Finding, err error) {
	err = requestVia(ctx, o.app, route, func(ctx context.Context, c *client.Client) error {
		ids, hanging, err := opentxn.Survey(ctx, c)
		stuck = o.judgeTransactions(ids, hanging)
		return err
	})
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		err = errors.New(app.OneLine(err))
	}
	return stuck, err
}

// judgeTransactions names the first of each kind, and counts the others. ids has the oldest first.
func (o *doctorOptions) judgeTransactions(ids []client.TransactionInfo, hanging []client.ProducerInfo) (stuck []doctor.Finding) {
	others := func(n int) string {
		if n == 1 {
			return ""
		}
		return fmt.Sprintf(" (and %d more: see millrace txn list)", n-1)
	}
	if len(hanging) > 0 {
		stuck = append(stuck, doctor.Finding{
			Message: fmt.Sprintf("a transaction hangs in topic %q partition %d%s", hanging[0].Topic, hanging[0].Partition, others(len(hanging))),
			Hint:    "consumers with read_committed wait for it, and no coordinator will end it; abort it with: " + opentxn.AbortHangingCommand(hanging[0]),
		})
	}
	old := slices.DeleteFunc(ids, func(t client.TransactionInfo) bool {
		return opentxn.Age(o.app, t.Started) < min(oldTransaction, t.Timeout+overdueTransaction)
	})
	if len(old) == 0 {
		return stuck
	}
	hint := "consumers with read_committed wait for it; if its producer is gone, abort it with: " + opentxn.AbortCommand(old[0].ID)
	if old[0].State != "Ongoing" {
		hint = "it is decided, and ends once its partitions have leaders; see: millrace txn describe " + app.ShellWord(old[0].ID)
	}
	age := grouptext.Age(opentxn.Age(o.app, old[0].Started))
	return append(stuck, doctor.Finding{Message: fmt.Sprintf("the transaction of %q has been open for %s%s", old[0].ID, age, others(len(old))), Hint: hint})
}
