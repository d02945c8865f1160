package cli

import (
	"io"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

// The two signals of timeout(1) are one: a broker may need many seconds to hand over.
func TestTheEchoOfASignalIsNoSecondOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unread, out := io.Pipe()
		defer unread.Close()
		notify := func(c chan<- os.Signal, _ ...os.Signal) {
			for _, after := range []time.Duration{0, time.Millisecond, time.Minute} {
				time.AfterFunc(after, func() { c <- syscall.SIGTERM })
			}
		}
		begin := time.Now()
		code := Main([]string{"version"}, app.Environment{Context: t.Context(), Out: out, Err: io.Discard, Now: time.Now, Notify: notify})
		if took := time.Since(begin); code != app.ExitInterrupted || took != time.Minute {
			t.Errorf("exit code %d after %s", code, took)
		}
	})
}
