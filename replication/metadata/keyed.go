package metadata

import (
	"github.com/millrace/millrace/internal/protocol"
)

// Keyed reports whether the topic has conditional appends and reads by key. That never changes.
func (t *Topic) Keyed() bool { return protocol.IsTrue(t.Configs, protocol.KeyedKey) }

// IsSchedule reports whether the topic holds the scheduled records of another. That never changes.
func (t *Topic) IsSchedule() bool { return protocol.IsTrue(t.Configs, protocol.ScheduleKey) }
