//go:build compat

package compat

import (
	"strings"
)

// fillLimits leaves a limit of the brokers, and one of a topic.
func (f folder) fillLimits() {
	f.do("cluster config set millrace.producer.memory.bytes=123456789", "")
	f.do("topic create distant -p 1 -c millrace.fetch.limits=stored", "")
}

// checkLimits expects the settings that fillLimits has left.
func (f folder) checkLimits() {
	for line, want := range map[string]string{
		"cluster config get millrace.producer.memory.bytes --format json": "123456789",
		"topic describe distant": "stored",
	} {
		said := f.do(line, "")
		if !strings.Contains(said, want) {
			f.t.Errorf("%s prints %q, which lacks %s", line, said, want)
		}
	}
}
