package command

import (
	"context"
	"fmt"
	"io"
	"time"
)

// Campaign runs a seeded test and prints its last line to out: the line that run returns, or
// "NAME: FAILED seed=N REASON". If *seed is 0, Campaign picks one first.
func Campaign(ctx context.Context, out io.Writer, name string, seed *int64, run func() (string, error)) error {
	if *seed == 0 {
		*seed = time.Now().UnixNano() % 1_000_000
	}
	line, err := run()
	switch {
	case ctx.Err() != nil:
		fmt.Fprintf(out, "%s: FAILED seed=%d interrupted\n", name, *seed)
	case err != nil:
		fmt.Fprintf(out, "%s: FAILED seed=%d %v\n", name, *seed, err)
	default:
		fmt.Fprintln(out, line)
		return nil
	}
	return ErrReported
}
