package story

import (
	"slices"
	"time"
)

// untendedTopic is the topic for which nobody chooses anything. It has no clients, and ordinary mistakes
// happen to it.
const untendedTopic = "events"

// writeUntended returns a step that gives that topic another record.
func writeUntended() Step { return Step{Kind: Write, Topic: untendedTopic, Bytes: KiB} }

// weeksOff returns steps in which all brokers are off for longer than the default retention, and something
// else happens. They end when retention goes by the clock again.
func (a *author) weeksOff(meanwhile ...Step) Story {
	all := a.now.In(Running)
	weeks := Step{Kind: Skip, Duration: pick[time.Duration](a, 8, 10, 20) * 24 * time.Hour}
	return slices.Concat(Story{{Kind: Wait, Duration: 10 * time.Second}, a.anyEnd(all)}, meanwhile, Story{weeks, on(Start, all), {Kind: Wait, Duration: 200 * time.Second}})
}

// readerAway is a service that is away for weeks, while records wait for it.
func (a *author) readerAway() event {
	leave := Step{Kind: LeaveTopic, Topic: untendedTopic, Group: "away"}
	return event{beginning: slices.Concat(Story{leave, writeUntended()}, a.weeksOff())}
}

// flagForgotten is a start of all brokers without the flag that keeps their records.
func (a *author) flagForgotten() event {
	return event{beginning: a.weeksOff(on(ForgetFlag, a.present()))}
}

// policyChanged is compaction for a topic whose records have no key.
func (a *author) policyChanged() event {
	return event{beginning: Story{writeUntended(), {Kind: Compact, Topic: untendedTopic, Duration: 40 * time.Second}}}
}

// nameUsedAgain is a topic that is deleted and created again.
func (a *author) nameUsedAgain() event {
	if a.now.Previous {
		return event{}
	}
	return event{beginning: Story{{Kind: CallOperator}, {Kind: Recreate, Topic: untendedTopic}, writeUntended()}}
}
