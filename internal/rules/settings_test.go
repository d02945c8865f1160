package rules

import (
	"strings"
	"testing"
)

func TestPlainSetting(t *testing.T) {
	for pair, want := range map[string]string{
		"retention.ms=7d":                           "604800000",
		"retention.ms= 1d 12h ":                     "129600000",
		"retention.ms=1.5h":                         "5400000",
		"retention.ms=010":                          "010",
		"retention.ms=-1":                           "-1",
		"retention.ms=soon":                         "soon",
		"log.retention.hours=2w":                    "336",
		"retention.bytes=1GB":                       "1000000000",
		"retention.bytes=1.1 gib":                   "1181116006",
		"segment.bytes=512MiB":                      "536870912",
		"millrace.disk.reserve=2GB":                 "2000000000",
		"millrace.scrub.rate=8MB/s":                 "8000000",
		"log.cleaner.io.max.bytes.per.second=1.3E8": "1.3E8",
		"min.cleanable.dirty.ratio=0.5d":            "0.5d",
		"segment.bytes=512m":                        "512000000",
		"retention.bytes=1G":                        "1000000000",
		"retention.ms=1000000w":                     "604800000000000",
		"broker.rack=1d":                            "1d",

		"log.retention.hours=90m":      "!not a whole number of hours",
		"retention.ms=0.5ms":           "!not a whole number of milliseconds",
		"retention.bytes=0.5B":         "!not a whole number of bytes",
		"retention.ms=1GB":             "!that is a size",
		"retention.bytes=5m":           "!that is a time",
		"retention.ms=1M":              "!want a time",
		"retention.ms=-1d":             "!want a time",
		"retention.ms=1h30":            "!want a time",
		"retention.ms=1,5h":            "!want a time",
		"retention.bytes=1GB/s":        "!want a size",
		"retention.bytes=1GB5MB":       "!want a size",
		"retention.bytes=9000000000TB": "!too large",
	} {
		key, value, _ := strings.Cut(pair, "=")
		got, err := PlainSetting(key, value)
		if why, fails := strings.CutPrefix(want, "!"); fails && (err == nil || !strings.Contains(err.Error(), why)) || !fails && (got != want || err != nil) {
			t.Errorf("%s: got %q, %v; want %s", pair, got, err, want)
		}
	}
}

func TestHumanSetting(t *testing.T) {
	for pair, want := range map[string]string{
		"retention.ms=604800000": "7d", "retention.ms=129600001": "1d12h1ms", "log.retention.hours=168": "7d",
		"retention.ms=-1": "no limit", "flush.ms=9223372036854775807": "no limit", "local.retention.ms=-2": "",
		"segment.ms=5": "5ms", "retention.bytes=5": "5B", "num.partitions=5000": "", "log.roll.hours=9223372036854775806": "",
		"segment.bytes=1073741824": "1GiB", "retention.bytes=1500000000": "1500MB", "max.message.bytes=1048588": "~1MiB",
		"millrace.scrub.rate=8388608": "8MiB/s",
	} {
		key, value, _ := strings.Cut(pair, "=")
		got := HumanSetting(key, value)
		if got != want {
			t.Errorf("%s: got %q, want %q", pair, got, want)
		}
		if back, _ := PlainSetting(key, got); HasUnit(got) && back != value {
			t.Errorf("%s is shown as %s, which reads as %s", pair, got, back)
		}
	}
	if got := HumanSetting("log.cleaner.io.max.bytes.per.second", "1.34217728E8"); got != "128MiB/s" {
		t.Errorf("a double: got %q", got)
	}
}

func TestInUnit(t *testing.T) {
	for pair, want := range map[string]string{
		"retention.ms=604800000": "7 d", "retention.ms=5400000": "90 min", "retention.ms=1001": "1001 ms", "retention.ms=-1": "-1 ",
		"retention.bytes=1099511627776": "1024 GiB", "segment.bytes=1000000": "1000000 B", "min.insync.replicas=1024": "1024 ",
	} {
		key, value, _ := strings.Cut(pair, "=")
		if number, unit := InUnit(key, value); number+" "+unit != want {
			t.Errorf("%s: got %s %s, want %s", pair, number, unit, want)
		}
	}
}

func TestParseQuota(t *testing.T) {
	for pair, want := range map[string]float64{ // 0: an error
		"producer_byte_rate=5000000": 5e6, "producer_byte_rate=5e6": 5e6, "producer_byte_rate=5MB/s": 5e6, "consumer_byte_rate=5M": 5e6,
		"request_percentage=12.5%": 12.5, "controller_mutation_rate=0.5": 0.5,
		"producer_byte_rate=0": 0, "producer_byte_rate=5%": 0, "producer_byte_rate=1h": 0, "request_percentage=NaN": 0,
		"request_percentage=Inf": 0, "connection_creation_rate=5k": 0,
	} {
		key, value, _ := strings.Cut(pair, "=")
		if got, err := ParseQuota(key, value); got != want || (err != nil) != (want == 0) {
			t.Errorf("%s: got %v, %v; want %v", pair, got, err, want)
		}
	}
}

func TestRemovesRecords(t *testing.T) {
	// Each change removes records, and its reverse does not.
	for _, c := range [][3]string{
		{"retention.ms", "5", "4"}, {"retention.ms", "-1", "5"}, {"retention.bytes", "-1", "0"}, {"log.retention.bytes", "10", "9"},
		{"retention.ms", FromSynonym("retention.ms", "log.retention.hours", "1"), "3599999"},
		{"retention.ms", "60001", FromSynonym("retention.ms", "log.retention.minutes", "1")},
		{"min.compaction.lag.ms", "5", "0"}, {"log.cleaner.min.compaction.lag.ms", "5", "0"},
		{"delete.retention.ms", "5", "0"}, {"log.cleaner.delete.retention.ms", "5", "0"},
		{"cleanup.policy", "compact", "compact,delete"}, {"log.cleanup.policy", "delete", "delete,compact"},
	} {
		key, keeps, removes := c[0], c[1], c[2]
		if !RemovesRecords(key, keeps, removes) || RemovesRecords(key, removes, keeps) || RemovesRecords(key, removes, removes) {
			t.Errorf("%s: want that only the change from %s to %s removes records", key, keeps, removes)
		}
	}
	if RemovesRecords("segment.ms", "5", "4") {
		t.Error("a shorter segment.ms removes records")
	}
}
