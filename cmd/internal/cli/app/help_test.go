package app

import "testing"

func TestHelpWidth(t *testing.T) {
	for _, test := range []struct {
		variable       string
		terminal, want int
	}{{"", 0, 80}, {"", 100, 100}, {"60", 100, 60}, {"wide", 100, 100}, {"-1", 0, 80}, {"1", 0, 40}, {"", 300, 120}} {
		a := &App{Environment: Environment{Columns: test.terminal, Environ: []string{"COLUMNS=" + test.variable}}}
		if got := a.HelpWidth(); got != test.want {
			t.Errorf("%+v: got %d", test, got)
		}
	}
}
