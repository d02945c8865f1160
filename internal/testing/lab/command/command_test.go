package command

import (
	"context"
	"errors"
	"flag"
	"path/filepath"
	"strings"
	"testing"
)

func TestDispatch(t *testing.T) {
	for _, tt := range []struct {
		args           string
		code           int
		stdout, stderr string // a part of each; "" means that nothing is printed
	}{
		{"", exitOK, "  end      end as told\n", ""},
		{"-h", exitOK, "Usage: lab SUBCOMMAND", ""},
		{"sideways", exitUsage, "", `there is no subcommand "sideways"`},
		{"end -h", exitOK, "", "Usage: lab end [flags] HOW"},
		{"end -sideways", exitUsage, "", "not defined: -sideways"},
		{"bare extra", exitUsage, "", `bare: unexpected argument "extra"`},
		{"end well", exitOK, "", ""},
		{"end badly", exitFailed, "", "end: broken\n"},
		{"end quietly", exitFailed, "", ""},
		{"end early", exitInterrupted, "", "end: context canceled\n"},
	} {
		ctx, interrupt := context.WithCancel(t.Context())
		setup := func(flags *flag.FlagSet) Run {
			return func(ctx context.Context) error {
				if flags.Arg(0) == "early" {
					interrupt()
					return ctx.Err()
				}
				return map[string]error{"badly": errors.New("broken"), "quietly": ErrReported}[flags.Arg(0)]
			}
		}
		commands := []Command{{Name: "bare", Setup: setup}, {Name: "end", Summary: "end as told", Operands: "HOW", Setup: setup}}
		var stdout, stderr strings.Builder
		code := dispatch(ctx, commands, strings.Fields(tt.args), &stdout, &stderr)
		interrupt()
		has := func(got, want string) bool { return strings.Contains(got, want) && (got == "") == (want == "") }
		if code != tt.code || !has(stdout.String(), tt.stdout) || !has(stderr.String(), tt.stderr) {
			t.Errorf("lab %s: exit code %d, stdout %q, stderr %q", tt.args, code, &stdout, &stderr)
		}
	}
}

func TestBinaryFlagIsAbsolute(t *testing.T) {
	for args, want := range map[string]string{"": defaultBinary, "-millrace other": "other"} {
		var path string
		flags := flag.NewFlagSet("", flag.ContinueOnError)
		BinaryFlag(flags, &path)
		err := flags.Parse(strings.Fields(args))
		if want, _ = filepath.Abs(want); err != nil || path != want {
			t.Errorf("%q: path %q, error %v; want %q", args, path, err, want)
		}
	}
}
