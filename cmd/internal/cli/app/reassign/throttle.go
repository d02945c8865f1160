package reassign

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/server/admin"
)

// Throttle is the flag --throttle of commands that move partitions.
type Throttle struct {
	Given bool
	rate  int64 // bytes a second; 0: none
}

// String implements pflag.Value.
func (t *Throttle) String() string {
	if t.rate == 0 {
		return ""
	}
	return strconv.FormatInt(t.rate, 10)
}

// Type implements pflag.Value.
func (*Throttle) Type() string { return "BYTES/s" }

// Set implements pflag.Value.
func (t *Throttle) Set(text string) error {
	*t = Throttle{Given: true}
	if text == "none" {
		return nil
	}
	rate, err := app.ParseBytes(strings.TrimSuffix(text, "/s"))
	if err == nil && rate == 0 {
		err = fmt.Errorf("nothing would be copied; to take a throttle back: none")
	}
	if err == nil && rate < admin.MinThrottle { // a broker would store it, and copy faster than it says
		err = fmt.Errorf("the least is %dKiB a second", admin.MinThrottle>>10)
	}
	t.rate = rate
	return err
}

// Option returns the flag's value for admin.MoveOptions.
func (t *Throttle) Option() int64 {
	if t.Given && t.rate == 0 {
		return admin.NoThrottle
	}
	return t.rate
}
