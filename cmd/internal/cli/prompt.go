package cli

import (
	"context"
	"os"

	"golang.org/x/term"
)

// passwordReader returns the ReadPassword of this process, or nil if nobody would see the prompt.
func passwordReader() func(context.Context) (string, error) {
	if !term.IsTerminal(int(os.Stderr.Fd())) {
		return nil
	}
	return func(ctx context.Context) (string, error) {
		keyboard := os.Stdin
		if !term.IsTerminal(int(keyboard.Fd())) { // it has the records to produce
			tty, err := os.Open("/dev/tty")
			if err != nil {
				return "", err
			}
			defer tty.Close()
			keyboard = tty
		}
		return readHidden(ctx, int(keyboard.Fd()))
	}
}

// readHidden reads a line without echo. After Ctrl-C it turns the echo on again, and leaves the read
// to end with the process.
func readHidden(ctx context.Context, terminal int) (string, error) {
	before, err := term.GetState(terminal)
	if err != nil {
		return "", err
	}
	var line []byte
	done := make(chan error, 1)
	go func() {
		var err error
		line, err = term.ReadPassword(terminal)
		done <- err
	}()
	select {
	case err := <-done:
		return string(line), err
	case <-ctx.Done():
		_ = term.Restore(terminal, before) // nothing else could mend it
		return "", ctx.Err()
	}
}
