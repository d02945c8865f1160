package rules

import (
	"strings"
	"testing"
)

func TestTypedRetentionIsAccepted(t *testing.T) {
	for setting, want := range map[string]string{
		"retention.ms=7ms":              "7",
		"retention.ms=1000":             "1000",
		"retention.ms=-1":               "-1",
		"retention.ms=forever":          "-1",
		"retention.bytes= No limit ":    "-1",
		"local.retention.ms=forever":    "-1",
		"log.retention.hours=unlimited": "-1",
		"delete.retention.ms=forever":   "9223372036854775807",
		"retention.bytes=999B":          "999",
		"retention.bytes=keep-nothing":  "0",
		"log.retention.hours=1":         "1",
		"local.retention.bytes=0":       "0",
		"delete.retention.ms=0":         "0",
		"segment.ms=7":                  "7",
	} {
		key, value, _ := strings.Cut(setting, "=")
		got, err := TypedSetting(key, value)
		if got != want || err != nil {
			t.Errorf("%s gives %q and %v, want %q", setting, got, err, want)
		}

		// An export writes this text, and apply reads it.
		text := SettingToType(key, want)
		if back, err := TypedSetting(key, text); back != want {
			t.Errorf("%s=%s is written as %q, which gives %q and %v", key, want, text, back, err)
		}

		text, unit := SettingInForm(key, want)
		if back, err := TypedSetting(key, text+unit); back != want {
			t.Errorf("a form has %s=%s as %q and %q, which gives %q and %v", key, want, text, unit, back, err)
		}
	}
}

func TestTypedRetentionIsRefused(t *testing.T) {
	for setting, cure := range map[string]string{
		"retention.ms=7":          "such as 7d, or 7ms",
		"retention.ms= +007 ":     "such as 7d, or 7ms",
		"log.retention.ms=999":    "such as 999d",
		"retention.bytes=10":      "such as 10GB, or 10B",
		"log.retention.bytes=1":   "such as 1GB",
		"retention.bytes=0":       "-1 for no limit",
		"retention.ms=0d":         "-1 for no limit",
		"retention.ms=-0":         "-1 for no limit",
		"log.retention.hours=0":   "-1 for no limit",
		"log.retention.minutes=0": "-1 for no limit",

		"retention.ms=forver":       "d or w, such as 36h, or a number of milliseconds; for no limit, write forever",
		"retention.ms=7days!":       "write forever",
		"retention.ms=1GB":          "that is a size",
		"retention.bytes=1500.5":    "want a size in B",
		"local.retention.ms=forver": "write forever",
		"log.retention.hours=never": "write forever",
	} {
		key, value, _ := strings.Cut(setting, "=")
		_, err := TypedSetting(key, value)
		if err == nil || !strings.Contains(err.Error(), cure) {
			t.Errorf("%s gives %v, want an error with %q", setting, err, cure)
		}
	}
}
