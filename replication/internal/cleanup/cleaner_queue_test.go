package cleanup

import (
	"testing"

	"github.com/millrace/millrace/replication/policies"
)

func TestAllThreadsTogetherKeepToTheMemoryForKeys(t *testing.T) {
	for threads := 1; threads <= 16; threads++ {
		settings := policies.Cleaner{Threads: threads, MapBytes: defaultCleanerMap}

		total := int64(0)
		for kind := range topicKinds {
			allowed := allowanceOf(settings, kind)
			total += int64(allowed.threads) * allowed.bytesEach
		}

		unused := settings.MapBytes - total
		if unused < 0 || unused >= int64(threads) {
			t.Errorf("%d threads get %d of %d bytes", threads, total, settings.MapBytes)
		}
	}
}
