package app

import "testing"

func TestConfirmOffersADryRunOnlyIfThereIsOne(t *testing.T) {
	for hasDryRun, want := range map[bool]string{
		false: "add -y to do it",
		true:  "add -y to do it, --dry-run to only see it",
	} {
		a := &App{hasDryRun: hasDryRun}
		if got := a.HintFor(a.Confirm(false, "Do it?")); got != want {
			t.Errorf("got the hint %q, want %q", got, want)
		}
	}
}
