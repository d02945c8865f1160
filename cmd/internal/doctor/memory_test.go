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
		"does not tell":   {},
		"no memory limit": {Requests: 268e6},
		"has 256 MB of memory: 32 MB for requests": {Limit: 256e6, Requests: 32e6, Replicas: 50e6},
		"may pass its 256 MB":                      {Limit: 256e6, Requests: 32e6, Replicas: 150e6},

		"from 900 MB to 300 MB since its start, so it may be killed": {Limit: 900e6, Requests: 32e6, CgroupAtStart: 900e6, CgroupNow: 300e6},
		"from none to 300 MB since its start, so it may be killed":   {Requests: 268e6, CgroupNow: 300e6},
		"from 300 MB to 900 MB since its start, and it keeps":        {Limit: 300e6, Requests: 32e6, CgroupAtStart: 300e6, CgroupNow: 900e6},
		"from 300 MB to none since its start, and it keeps":          {Limit: 300e6, Requests: 32e6, CgroupAtStart: 300e6},
		"has 300 MB of memory": {Limit: 300e6, Requests: 32e6, CgroupAtStart: 300e6, CgroupNow: 300e6},
		"has 400 MB of memory": {Limit: 400e6, Requests: 32e6, CgroupAtStart: 900e6, CgroupNow: 500e6},
	} {
		if got := fmt.Sprint(checkMemory(1, &tags.BrokerStatus{Memory: m})); !strings.Contains(got, want) {
			t.Errorf("%+v: %s", m, got)
		}
	}
}
