package doctor

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/protocol/tags"
)

func TestMemoryVerdicts(t *testing.T) {
	for want, m := range map[string]tags.Memory{
		"at least 256 MB": {Limit: 128e6, Minimum: 256e6, Requests: 32e6},
		"too old":         {},
		"no memory limit": {Requests: 268e6},
		"has 256 MB of memory: 32 MB for requests": {Limit: 256e6, Requests: 32e6, Replicas: 50e6},
		"may pass its 256 MB":                      {Limit: 256e6, Requests: 32e6, Replicas: 150e6},
	} {
		if got := fmt.Sprint(checkMemory(1, &tags.BrokerStatus{Memory: m})); !strings.Contains(got, want) {
			t.Errorf("%+v: %s", m, got)
		}
	}
}
