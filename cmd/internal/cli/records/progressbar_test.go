package records

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
)

func TestProgressBarFitsANarrowTerminal(t *testing.T) {
	var terminal strings.Builder
	width := 12
	bar := &progressBar{terminal: &terminal, size: func() (int, int, bool) { return width, 24, true }}
	bar.draw("produced: 12 records")
	width = 5
	bar.draw("")
	if got := terminal.String(); got != "\rproduced:\r\r    \r" {
		t.Errorf("drew %q", got)
	}
}

func TestProgressBar(t *testing.T) {
	const bar = "[#####---------------]  25%  1 of 4 records, 1s more"
	for terminal, want := range map[bool]string{
		true:  "\r" + bar + "\r\r" + strings.Repeat(" ", len(bar)) + "\rnote: a\\r\n",
		false: "note: a\\r\n",
	} {
		synctest.Test(t, func(t *testing.T) {
			var shown clitest.SafeBuffer
			a := &app.App{Environment: app.Environment{Err: app.EscapingWriter{Writer: &shown}, ErrTerminal: terminal}}
			stop := showProgress(a, "produced", 4, func() int64 { return 1 })
			time.Sleep(barInterval)
			synctest.Wait()
			a.Notef("a\r")
			if stop(); shown.String() != want {
				t.Errorf("terminal %v: %q", terminal, shown.String())
			}
		})
	}
}
