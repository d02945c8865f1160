package app

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/millrace/millrace/cmd/internal/printable"
)

// byteUnits are the units in which people give bytes, those with a longer name first.
var byteUnits = []struct {
	name  string
	times float64
}{
	{"KiB", 1 << 10}, {"MiB", 1 << 20}, {"GiB", 1 << 30}, {"KB", 1e3}, {"MB", 1e6}, {"GB", 1e9}, {"K", 1e3}, {"M", 1e6}, {"G", 1e9}, {"B", 1}, {"", 1},
}

// ParseBytes reads a number of bytes such as 50MB, 1.5GiB or 1000000.
func ParseBytes(text string) (int64, error) {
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

func ShowBytes(n int64) string { return printable.Size(n) }
