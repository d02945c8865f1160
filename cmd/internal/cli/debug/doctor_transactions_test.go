package debug

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
)

func TestDoctorWarnsOfOldTransactions(t *testing.T) {
	now := time.Now()
	o := doctorOptions{app: &app.App{Environment: app.Environment{Now: func() time.Time { return now }}}}
	open := func(id, state string, age, timeout time.Duration) client.TransactionInfo {
		return client.TransactionInfo{ID: id, State: state, Started: now.Add(-age), Timeout: timeout}
	}
	young, idle := open("young", "Ongoing", 4*time.Minute, time.Hour), client.TransactionInfo{ID: "idle", State: "Empty"}
	for want, ids := range map[string][]client.TransactionInfo{
		`^\[\]$`: {young, idle},
		`"a b" has been open for 6m00s \(and 1 more.*txn abort 'a b'`: {
			open("a b", "Ongoing", 6*time.Minute, time.Hour), open("c", "Ongoing", 5*time.Minute, time.Hour), young,
		},
		`"late" has been open for 2m00s it is decided`: {young, open("late", "PrepareAbort", 2*time.Minute, time.Second)},
	} {
		if got := fmt.Sprint(o.judgeTransactions(ids, nil)); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
