package routing

import (
	"context"
	"time"
)

// A stopping broker has transferred its leaderships, and its clients do not know that yet. A client
// that gets an error learns the new leader from the same response, and continues there at once. A
// client whose connection is closed instead learns nothing: it reconnects, is refused, and asks
// another broker when its library decides to, which may be seconds later. So the broker stays up
// while clients are still being redirected, and accepts new connections meanwhile, since consumers
// open them whenever a partition moves.
//
// Leaderships move one after the other, so a request often finds one partition still led here and
// another between two leaders. Even an acknowledgment then waits the few milliseconds until the
// response can name the next leader. Otherwise the producer would pause that partition for seconds.
//
// A fetch that must redirect its client waits briefly for its other partitions to move too. At each
// such response franz-go abandons its fetches on all brokers, and counts a failure for each. After
// three in a row, a connection that it has just closed itself costs it a backoff of one second.

const (
	// shutdownQuiet is how long no client must have been redirected before the broker goes on
	// stopping.
	shutdownQuiet = 200 * time.Millisecond
	// shutdownBackoff is added after a redirect: clients back off for up to 300 ms after an error
	// before they ask for their other partitions.
	shutdownBackoff = 200 * time.Millisecond
	// shutdownLimit bounds the whole wait, since some clients ignore the leader in a response.
	shutdownLimit = time.Second
	shutdownPoll  = 10 * time.Millisecond
)

// Stopping reports whether the broker has begun to stop.
func (r *Router) Stopping() bool { return r.stopping.Err() != nil }

// AwaitRedirects is the last step of a controlled shutdown. It blocks until the clients have been
// redirected or have disconnected, or ctx ends. connections counts the open client connections.
func (r *Router) AwaitRedirects(ctx context.Context, connections func() int) {
	if r.cluster.View().BrokerCount() < 2 {
		return // there is no broker to redirect them to
	}
	ctx, cancel := context.WithTimeout(ctx, shutdownLimit)
	defer cancel()
	tick := time.NewTicker(shutdownPoll)
	defer tick.Stop()
	begin := time.Now()
	for connections() > 0 && (time.Since(begin) < shutdownQuiet || r.redirectedRecently()) {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// redirectedRecently reports whether a redirected client may still send more requests here.
func (r *Router) redirectedRecently() bool {
	last := r.lastRedirect.Load()
	return last != nil && time.Since(*last) < shutdownQuiet+shutdownBackoff
}
