package app

import "testing"

func TestParseBytes(t *testing.T) {
	for text, want := range map[string]int64{
		"1000000": 1e6, "50MB": 50e6, "50mb": 50e6, "1.5GiB": 3 << 29, "64K": 64e3, "64 KiB": 64 << 10, "7B": 7, "2G": 2e9, "0": 0,
		"": -1, "MB": -1, "-5MB": -1, "fast": -1, "1e30": -1, "NaN": -1, "InfGB": -1, "5TB": -1, "5MB/s": -1,
	} {
		got, err := ParseBytes(text)
		if want < 0 && err == nil || want >= 0 && (err != nil || got != want) {
			t.Errorf("%q: %d, %v, want %d", text, got, err, want)
		}
	}
}
