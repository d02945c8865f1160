package app

import (
	"time"

	"github.com/spf13/pflag"

	"github.com/millrace/millrace/internal/rules"
)

// DurationVar defines a flag that takes a time in the units of a setting, such as 30s or 1d.
func DurationVar(flags *pflag.FlagSet, to *time.Duration, name string, value time.Duration, usage string) {
	*to = value
	flags.Var((*duration)(to), name, usage)
}

// duration is a pflag.Value.
type duration time.Duration

func (*duration) Type() string     { return "duration" }
func (d *duration) String() string { return time.Duration(*d).String() }

func (d *duration) Set(text string) error {
	parsed, err := rules.ParseDuration(text)
	*d = duration(parsed)
	return err
}

func ShowBytes(n int64) string { return rules.MeasuredSize(n) }
