package reassign

import (
	"strconv"

	"github.com/millrace/millrace/internal/rules"
)

// Throttle is the flag --throttle of commands that move partitions.
type Throttle struct {
	rate int64 // bytes a second, or rules.NoThrottle; 0 if the flag is not given
}

// String implements pflag.Value.
func (t *Throttle) String() string {
	if t.rate <= 0 {
		return ""
	}
	return strconv.FormatInt(t.rate, 10)
}

// Type implements pflag.Value.
func (*Throttle) Type() string { return "BYTES/s" }

// Set implements pflag.Value.
func (t *Throttle) Set(text string) (err error) {
	t.rate, err = rules.ParseThrottle(text)
	return err
}

// Option returns the flag's value for admin.MoveOptions.
func (t *Throttle) Option() int64 { return t.rate }
