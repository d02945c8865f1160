package server

import (
	"context"
	"time"
)

// A broker that stops has given its leaderships away, and its clients do not know that
// yet. One that is told learns in the same answer who leads now, and goes on there at
// once. One whose connection ends instead knows of nothing: it tries here again, is
// refused, and asks another broker when its library finds that it is time, which may be
// seconds later. So the broker stays for as long as clients still come to be sent on,
// and takes new connections meanwhile: consumers make them whenever a partition moves.
//
// Its partitions go one after the other, so that a request often finds one still here and
// another between two leaders. Even an acknowledgement then waits the few milliseconds until
// the answer can name the next: without, a producer pauses that partition for seconds.
//
// A fetch that has to send its client on waits a moment for its other partitions to go too. At each
// such answer franz-go gives up its fetches at all brokers, and counts that as a failure of each;
// after three in a row, a connection that it has just closed itself costs it a pause of a second.

const (
	// farewellQuiet is how long nobody may have come before the broker goes.
	farewellQuiet = 200 * time.Millisecond
	// farewellPause is added when somebody was sent on: clients pause for up to 300 ms after a
	// refusal before they ask for their other partitions.
	farewellPause = 200 * time.Millisecond
	// farewellTogether is that moment: where leadership cannot move, records must not wait long.
	farewellTogether = 200 * time.Millisecond
	// farewellLimit bounds it all: there are clients that understand no such answer.
	farewellLimit = time.Second
	farewellPoll  = 10 * time.Millisecond
)

// leaving reports whether the broker has begun to stop.
func (n *node) leaving() bool { return n.stopping.Err() != nil }

// farewell waits until the clients have been sent on, or ctx ends.
func (b *Broker) farewell(ctx context.Context) {
	if b.node.cluster.View().BrokerCount() < 2 {
		return // there is nowhere to send them to
	}
	ctx, cancel := context.WithTimeout(ctx, farewellLimit)
	defer cancel()
	tick := time.NewTicker(farewellPoll)
	defer tick.Stop()
	begin := time.Now()
	for b.listener.Connections() > 0 && (time.Since(begin) < farewellQuiet || b.node.sentOnLately()) {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// sentOnLately reports whether a client that was sent on may yet come back.
func (n *node) sentOnLately() bool {
	last := n.sentOn.Load()
	return last != nil && time.Since(*last) < farewellQuiet+farewellPause
}

// awaitHandOver waits until none of a fetch's partitions is led here any more, and collects anew.
func (f *fetching) awaitHandOver(ctx context.Context, atMost time.Duration) {
	waiting, cancel := context.WithTimeout(ctx, min(atMost, farewellTogether))
	defer cancel()
	f.release()
	for waiting.Err() == nil && len(f.logs()) > 0 {
		select {
		case <-time.After(farewellPoll):
		case <-waiting.Done():
		}
	}
	f.collect(ctx)
}
