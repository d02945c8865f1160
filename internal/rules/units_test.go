package rules

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestSizes(t *testing.T) {
	for text, want := range map[string]int64{
		"1000000": 1e6, "0": 0, "7B": 7, "50MB": 50e6, "50mb": 50e6, "50M": 50e6, "50m": 50e6, "64K": 64e3, "2G": 2e9, "5TB": 5e12,
		"64 KiB": 64 << 10, "1.5GiB": 3 << 29, "2Gi": 2 << 30, "1Pi": 1 << 50, "4.1MB": 41e5, "1.5B": 1,
		"1e6": 1e6, "1e3kB": 1e6, ".5GB": 5e8, "5.MB": 5e6, "+5MB": 5e6, "010kB": 1e4,
	} {
		if got, err := ParseSize(text); got != want || err != nil {
			t.Errorf("%q: got %d, %v; want %d", text, got, err, want)
		}
		if got, err := PlainSetting("segment.bytes", text); got != fmt.Sprint(want) {
			t.Errorf("%q as a setting: got %s, %v; want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "MB", "-5MB", "fast", "1e30", "1e999999", "NaN", "InfGB", "5MB/s", "1/2MB", "1,5GB", "1GB5MB", "5i", "1h"} {
		if got, err := ParseSize(text); err == nil {
			t.Errorf("%q is %d, want an error", text, got)
		}
	}
}

func TestDurations(t *testing.T) {
	for text, millis := range map[string]int64{
		"0": 0, "500ms": 500, ".5s": 500, "1.s": 1000, "+1s": 1000, "2000us": 2, "2000µs": 2, "2000000ns": 2, "1h30m": 5400e3,
		"5min": 300e3, "1 s": 1000, "1.5d": 129_600e3, "1d 12h": 129_600e3, "1w": 604_800e3,
	} {
		if got, err := ParseDuration(text); got != time.Duration(millis)*time.Millisecond || err != nil {
			t.Errorf("%q: got %v, %v; want %d ms", text, got, err, millis)
		}
		if got, err := PlainSetting("retention.ms", text); got != fmt.Sprint(millis) {
			t.Errorf("%q as a setting: got %s, %v; want %d", text, got, err, millis)
		}
	}
	for _, text := range []string{"", "+", "5", "d", "1M", "1H", "1h30", "1,5h", "1GB", "1000000w"} {
		if got, err := ParseDuration(text); err == nil {
			t.Errorf("%q is %v, want an error", text, got)
		}
	}
}

func TestParseThrottle(t *testing.T) {
	for text, want := range map[string]string{
		"50M": "50000000 <nil>", "50MB/s": "50000000 <nil>", "64KiB": "65536 <nil>", "none": "-1 <nil>",
		"0": "0 nothing would be copied", "64kB": "0 the least is 64KiB a second", "-1": `0 "-1" is no number of bytes`,
	} {
		if got := fmt.Sprint(ParseThrottle(text)); !strings.HasPrefix(got, want) {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func TestScale(t *testing.T) {
	for n, want := range map[float64]string{0: "0B", 999: "999B", 999.5: "0.9995kB", 1.5e6: "1.5MB", 2e9: "2000MB"} {
		if got := fmt.Sprint(Scale(n, "B", "kB", "MB")); got != want {
			t.Errorf("%v: got %s, want %s", n, got, want)
		}
	}
}
