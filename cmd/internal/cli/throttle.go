package cli

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/millrace/millrace/cmd/internal/printable"
	"github.com/millrace/millrace/server/admin"
)

// byteUnits are the units in which people give bytes, those with a longer name first.
var byteUnits = []struct {
	name  string
	times float64
}{
	{"KiB", 1 << 10}, {"MiB", 1 << 20}, {"GiB", 1 << 30}, {"KB", 1e3}, {"MB", 1e6}, {"GB", 1e9}, {"K", 1e3}, {"M", 1e6}, {"G", 1e9}, {"B", 1}, {"", 1},
}

// parseBytes reads a number of bytes such as 50MB, 1.5GiB or 1000000.
func parseBytes(text string) (int64, error) {
	for _, unit := range byteUnits {
		if len(text) < len(unit.name) || !strings.EqualFold(text[len(text)-len(unit.name):], unit.name) {
			continue
		}
		n, err := strconv.ParseFloat(strings.TrimSpace(text[:len(text)-len(unit.name)]), 64)
		if err != nil || !(n >= 0) || n*unit.times >= math.MaxInt64 {
			break
		}
		return int64(n * unit.times), nil
	}
	return 0, fmt.Errorf("%q is no number of bytes: want one such as 50MB, 1.5GiB or 1000000", text)
}

func showBytes(n int64) string { return printable.Size(n) }

// throttle is the flag --throttle of commands that move partitions.
type throttle struct {
	given bool
	rate  int64 // bytes a second; 0: none
}

// String implements pflag.Value.
func (t *throttle) String() string {
	if t.rate == 0 {
		return ""
	}
	return strconv.FormatInt(t.rate, 10)
}

// Type implements pflag.Value.
func (*throttle) Type() string { return "BYTES/s" }

// Set implements pflag.Value.
func (t *throttle) Set(text string) error {
	*t = throttle{given: true}
	if text == "none" {
		return nil
	}
	rate, err := parseBytes(strings.TrimSuffix(text, "/s"))
	if err == nil && rate == 0 {
		err = fmt.Errorf("nothing would be copied; to take a throttle back: none")
	}
	if err == nil && rate < admin.MinThrottle { // a broker would store it, and copy faster than it says
		err = fmt.Errorf("the least is %dKiB a second", admin.MinThrottle>>10)
	}
	t.rate = rate
	return err
}

// option returns the flag's value for admin.MoveOptions.
func (t *throttle) option() int64 {
	if t.given && t.rate == 0 {
		return admin.NoThrottle
	}
	return t.rate
}
