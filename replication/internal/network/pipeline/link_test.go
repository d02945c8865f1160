package pipeline

import (
	"testing"
	"time"
)

var start = time.Unix(1000, 0)

// distantLink returns a link with a round trip of 10 ms, and the largest limit.
func distantLink() *Link {
	link := NewLinks(1 << 30).To(2)
	link.NotePing(10*time.Millisecond, start)
	link.NoteResponse(10*MaxLinkBytes, start, start)
	return link
}

// room returns how many requests of 1 MiB, with their overhead, a link admits.
func room(link *Link) (requests int) {
	const bytes = 1<<20 - requestOverhead
	for link.Reserve(bytes) {
		requests++
	}
	for range requests {
		link.Release(bytes)
	}
	return requests
}

func TestSlowPingsOfABusyBrokerDoNotMakeALinkLong(t *testing.T) {
	var link Link
	if link.Pipelines() {
		t.Error("a link pipelines before its first ping")
	}

	link.NotePing(100*time.Microsecond, start)
	link.NotePing(time.Second, start.Add(time.Second))
	link.NotePing(20*time.Millisecond, start.Add(pingPeriod))
	if link.Pipelines() {
		t.Error("a link pipelines in the period after a quick ping")
	}

	link.NotePing(20*time.Millisecond, start.Add(2*pingPeriod))
	if !link.Pipelines() || link.Interval() != 2500*time.Microsecond {
		t.Errorf("a link that has become long does not pipeline, or at intervals of %v", link.Interval())
	}
}

func TestLimitOfALinkFollowsItsResponses(t *testing.T) {
	link := distantLink()
	if got := room(link); got != 16 {
		t.Errorf("the largest limit has room for %d MiB", got)
	}

	const timely, late = 25 * time.Millisecond, 26 * time.Millisecond
	now := start.Add(late)
	for range 20 {
		link.NoteResponse(100, start, now)
	}
	if got := room(link); got != 8 {
		t.Errorf("after one pause there is room for %d MiB", got)
	}

	for range 6 {
		link.NoteResponse(100, now, now.Add(late))
		link.NoteFailure(now.Add(late), now.Add(2*late))
		now = now.Add(2 * late)
	}
	if link.HasRoom() {
		t.Error("there is room after 13 late or failed requests in a row")
	}

	link.NoteResponse(1<<20, now, now.Add(timely))
	if got := room(link); got != 1 {
		t.Errorf("after a timely response to 1 MiB there is room for %d MiB", got)
	}
}

func TestLimitGrowsOnlyToTwiceWhatIsInFlight(t *testing.T) {
	link := NewLinks(1 << 30).To(2)
	link.NotePing(10*time.Millisecond, start)

	for range 10_000 {
		link.NoteResponse(100, start, start)
	}
	if got := link.Stats().Limit; got != untriedLimit {
		t.Errorf("after small writes the limit is %d", got)
	}

	const request = 1<<20 - requestOverhead
	for range 5 {
		link.NoteResponse(request, start, start)
	}
	if got := room(link); got != 2 {
		t.Errorf("after requests of 1 MiB, one at a time, there is room for %d MiB", got)
	}

	link.Reserve(request)
	for range 5 {
		link.NoteResponse(request, start, start)
	}
	link.Release(request)
	link.NoteResponse(100, start, start)
	if got := room(link); got != 4 {
		t.Errorf("after two at a time there is room for %d MiB", got)
	}
}

func TestLinkTakesAQuarterOfASmallBrokersMemoryForAPeer(t *testing.T) {
	link := NewLinks(16 << 20).To(2)
	link.NoteResponse(MaxLinkBytes, start, start)

	if got := room(link); got != 4 {
		t.Errorf("there is room for %d MiB", got)
	}
}

func TestEntryThatIsLargerThanExpectedFillsTheLink(t *testing.T) {
	link := distantLink()
	link.Reserve(1 << 20)

	link.Resize(1<<20, 2*MaxLinkBytes)
	if link.HasRoom() {
		t.Error("there is room beside an entry above the limit")
	}

	link.Release(2 * MaxLinkBytes)
	if got := room(link); got != 16 {
		t.Errorf("afterward there is room for %d MiB", got)
	}
}
