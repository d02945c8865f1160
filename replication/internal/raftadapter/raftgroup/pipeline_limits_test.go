package raftgroup

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/internal/network/pipeline"
	"github.com/millrace/millrace/replication/metadata"
)

func TestFollowerIsNotDeferredWhileItsResponsesAreOnTheirWay(t *testing.T) {
	const slowerTrip = zoneTrip + writeGap
	withDistantGroup(t, zoneTrip, slowerTrip, func(t *testing.T, g *distantGroup) {
		// The partition becomes busy. Readers keep node 3 from being deferred until then.
		const loneWrites, loneGap = 2 * busyRounds, 2 * zoneTrip
		g.members[0].facade.Expedite(3, loneWrites*loneGap-zoneTrip/2)
		g.write(loneWrites, small, loneGap)

		// Node 2 responds first to the next record, and then stalls. Node 3 has all three on their way.
		g.setFault(func(to metadata.NodeID, _ int, send sendCall) ([]byte, error) {
			if to == 2 {
				wait(10 * zoneTrip)
			}
			return send()
		})

		wantAtMost(t, g.write(3, small, zoneTrip/4), slowerTrip)
		g.converge()
	})
}

func TestShortBurstDefersADistantFollower(t *testing.T) {
	const near, far = 10 * time.Millisecond, 12 * time.Millisecond

	for _, row := range []struct {
		gap      time.Duration
		writes   int
		deferred bool
	}{
		{gap: 20 * time.Millisecond, writes: 5, deferred: false},
		{gap: 20 * time.Millisecond, writes: 6, deferred: true},
		{gap: 100 * time.Millisecond, writes: 6, deferred: false},
	} {
		withDistantGroup(t, near, far, func(t *testing.T, g *distantGroup) {
			wait(2 * busyGap)
			g.write(row.writes, small, row.gap)
			wait(2 * far)

			// A follower that was deferred after the last but one write lacks the last.
			deferred := g.members[2].log.last() < g.members[0].log.last()
			if deferred != row.deferred {
				t.Errorf("after %d writes, %v apart, node 3 is deferred: %v", row.writes, row.gap, deferred)
			}
			g.converge()
		})
	}
}

func TestDistantFollowerLagsByOneDeferralAtMost(t *testing.T) {
	const (
		far    = zoneTrip + writeGap
		maxLag = maxDeferral + 3*far
	)

	for gap := 3 * time.Millisecond; gap < 12*time.Millisecond; gap += time.Millisecond {
		withDistantGroup(t, zoneTrip, far, func(t *testing.T, g *distantGroup) {
			var work sync.WaitGroup
			work.Go(func() { g.write(int(time.Second/gap), small, gap) })

			for range 20 {
				wait(20 * time.Millisecond)
				stored := g.members[0].log.last()
				work.Go(func() {
					wait(maxLag)
					held := min(g.members[1].log.last(), g.members[2].log.last())
					if held < stored {
						t.Errorf("with writes %v apart, a follower has entry %d of %d after %v", gap, held, stored, maxLag)
					}
				})
			}
			work.Wait()
		})
	}
}

func TestPipelinedRequestsNeedAnAdmittedLeader(t *testing.T) {
	refusals := map[string]func(ctx context.Context, until time.Time) error{
		"held": func(ctx context.Context, until time.Time) error {
			select {
			case <-time.After(time.Until(until)):
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		},
		"rejected": func(_ context.Context, until time.Time) error {
			if time.Now().Before(until) {
				return errors.New("the leader lacks the fence")
			}
			return nil
		},
	}

	for name, refuse := range refusals {
		t.Run(name, func(t *testing.T) {
			withDistantGroup(t, zoneTrip, zoneTrip, func(t *testing.T, g *distantGroup) {
				g.onlySecond()
				leader, follower := g.members[0], g.members[1]
				first := leader.log.last() + 1

				// The first record is stored, and the requests that follow it are late.
				arrival := time.Now().Add(3 * zoneTrip)
				g.setFault(func(_ metadata.NodeID, _ int, send sendCall) ([]byte, error) {
					wait(time.Until(arrival))
					return send()
				})

				var writing sync.WaitGroup
				writing.Go(func() { g.write(4, small, zoneTrip/4) })
				wait(2 * zoneTrip)

				// A follower that has restarted asks again about the leader of the same term.
				var asked atomic.Int64
				admission := arrival.Add(5 * zoneTrip)
				follower.stop()
				follower.admitLeader = func(ctx context.Context, _ metadata.NodeID) error {
					asked.Add(1)
					return refuse(ctx, admission)
				}
				follower.start()
				wait(time.Until(admission) - time.Millisecond)

				if calls := g.leader.pipelinedTo(2); calls != 3 || asked.Load() == 0 {
					t.Errorf("the follower asked %d times about the leader of %d pipelined requests", asked.Load(), calls)
				}
				if last := follower.log.last(); last != first {
					t.Errorf("the follower has stored entries %d to %d of a leader that it refuses", first+1, last)
				}
				if commit := leader.raft.CommitIndex(); commit != uint64(first) {
					t.Errorf("the commit index is %d, want %d", commit, first)
				}

				writing.Wait()
				g.converge()
			})
		})
	}
}

func TestPartitionsShareOneLimitForAFollowerThatNeverResponds(t *testing.T) {
	const (
		partitions, records, size = 16, 20, 8 << 10
		peerMemory                = 1 << 20
		linkLimit                 = peerMemory / 4
		// Beside that limit, raft has one request in flight for each partition, here with one record.
		raftsRequests = partitions * (size + 1<<10)
		// silence outlasts the writes.
		silence = 4 * time.Second
	)

	synctest.Test(t, func(t *testing.T) {
		defer wait(time.Minute) // for the calls that still travel

		links := pipeline.NewLinks(peerMemory)
		var groups []*distantGroup
		for range partitions {
			g := newDistantGroup(t, links, zoneTrip, zoneTrip)
			defer g.stop()
			groups = append(groups, g)
		}

		var writing sync.WaitGroup
		for _, g := range groups {
			g.leader.change(func() {
				g.leader.roundTrips[3] = silence
				g.leader.sentBytes[3] = 0
			})
			writing.Go(func() { g.write(records, size, zoneTrip/4) })
		}
		writing.Wait()

		// No call to node 3 has returned, so the leader still holds all that it has sent there.
		var held int64
		for _, g := range groups {
			g.leader.change(func() {
				held += g.leader.sentBytes[3]
				g.leader.roundTrips[3] = zoneTrip
			})
		}
		if held < linkLimit || held > linkLimit+raftsRequests {
			t.Errorf("the leader holds %d bytes for the follower, want %d and at most %d more", held, linkLimit, raftsRequests)
		}

		wait(2 * silence)
		if !links.To(3).Reserve(0) {
			t.Error("the link has no room although the follower has responded")
		}
	})
}
