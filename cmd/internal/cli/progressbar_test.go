package cli

import (
	"strings"
	"testing"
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
