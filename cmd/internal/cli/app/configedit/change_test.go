package configedit

import "testing"

func TestShorterTimesOfCompactionAsk(t *testing.T) {
	for _, key := range []string{"min.compaction.lag.ms", "delete.retention.ms", "log.cleaner.min.compaction.lag.ms", "log.cleaner.delete.retention.ms"} {
		shorter, longer := Change{Key: key, Before: "5", After: "0"}, Change{Key: key, Before: "0", After: "5"}
		if !shorter.removesRecords() || longer.removesRecords() {
			t.Errorf("%s: a shorter one asks: %t, a longer one: %t", key, shorter.removesRecords(), longer.removesRecords())
		}
	}
}
