package raftgroup

import (
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/network/pipeline"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

const (
	// zoneTrip is the round trip of most tests, and oneTrip what a commit may take on it.
	zoneTrip = 40 * time.Millisecond
	oneTrip  = zoneTrip + zoneTrip/8
	// writeGap is the time between two records, and small their size.
	writeGap = 2 * time.Millisecond
	small    = 100
)

func TestBusyPartitionCommitsInOneRoundTrip(t *testing.T) {
	for _, roundTrip := range []time.Duration{4 * time.Millisecond, 10 * time.Millisecond, zoneTrip, 150 * time.Millisecond} {
		withDistantGroup(t, roundTrip, roundTrip, func(t *testing.T, g *distantGroup) {
			wantAtMost(t, g.write(300, small, writeGap), roundTrip+roundTrip/8)
			g.converge()
		})
	}
}

func TestNothingIsPipelinedOnAShortLink(t *testing.T) {
	const roundTrip = 400 * time.Microsecond
	withDistantGroup(t, roundTrip, roundTrip, func(t *testing.T, g *distantGroup) {
		g.write(100, small, roundTrip/4)

		if calls := g.leader.pipelinedTo(2) + g.leader.pipelinedTo(3); calls > 0 {
			t.Errorf("%d requests were pipelined", calls)
		}
	})
}

func TestLoneWriteIsNotPipelined(t *testing.T) {
	withDistantGroup(t, zoneTrip, zoneTrip, func(t *testing.T, g *distantGroup) {
		wantAtMost(t, g.write(5, small, 2*zoneTrip), zoneTrip)

		if calls := g.leader.pipelinedTo(2) + g.leader.pipelinedTo(3); calls > 0 {
			t.Errorf("%d requests were pipelined", calls)
		}
	})
}

func TestFarFollowerDelaysNoCommitAndGetsEachEntryOnce(t *testing.T) {
	const near, records, size = 10 * time.Millisecond, 500, 1000
	withDistantGroup(t, near, 10*near, func(t *testing.T, g *distantGroup) {
		wantAtMost(t, g.write(records, size, writeGap), near+near/8)
		g.converge()

		g.leader.change(func() {
			if sent := g.leader.sentBytes[3]; sent > records*size*5/4 {
				t.Errorf("the far follower was sent %d bytes for %d bytes of records", sent, records*size)
			}
		})
	})
}

// In each case the fifth pipelined request goes wrong, with others before and behind it.
func TestFaultOfOneRequestAmongOthers(t *testing.T) {
	rejection := func(term uint64) []byte {
		return encodeAppendReply(&raft.AppendEntriesResponse{Term: term, LastLog: 1})
	}
	faults := map[string]struct {
		call  func(term uint64, send sendCall) ([]byte, error)
		limit time.Duration
	}{
		"lost request": {limit: 4 * zoneTrip, call: func(uint64, sendCall) ([]byte, error) {
			wait(zoneTrip)
			return nil, transport.ErrConnectionLost
		}},
		"lost response": {limit: 3 * zoneTrip, call: func(_ uint64, send sendCall) ([]byte, error) {
			send()
			return nil, transport.ErrConnectionLost
		}},
		"late request": {limit: 3 * zoneTrip, call: func(_ uint64, send sendCall) ([]byte, error) {
			wait(zoneTrip / 2)
			return send()
		}},
		"request later than its successors wait": {limit: maxPredecessorWait + 4*zoneTrip, call: func(_ uint64, send sendCall) ([]byte, error) {
			wait(3 * maxPredecessorWait)
			return send()
		}},
		"late response, which the next one stands in for": {limit: oneTrip + zoneTrip/8, call: func(_ uint64, send sendCall) ([]byte, error) {
			defer wait(10 * zoneTrip)
			return send()
		}},
		"rejected request": {limit: 4 * zoneTrip, call: func(term uint64, _ sendCall) ([]byte, error) {
			wait(zoneTrip)
			return rejection(term), nil
		}},
		"follower without space": {limit: 4 * zoneTrip, call: func(uint64, sendCall) ([]byte, error) {
			wait(zoneTrip)
			return nil, &transport.RemoteError{Code: CodeNoSpace}
		}},
	}

	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			withDistantGroup(t, zoneTrip, zoneTrip, func(t *testing.T, g *distantGroup) {
				g.onlySecond()
				term := g.members[0].raft.CurrentTerm()
				g.setFault(func(_ metadata.NodeID, number int, send sendCall) ([]byte, error) {
					if number == 5 {
						return fault.call(term, send)
					}
					return send()
				})

				wantAtMost(t, g.write(100, small, writeGap), fault.limit)

				wait(3 * maxPredecessorWait)
				g.write(50, small, writeGap) // the link's limit grows again
				wantAtMost(t, g.write(50, small, writeGap), oneTrip)
				g.converge()
			})
		})
	}
}

func TestRandomFaultsOfPipelinedRequests(t *testing.T) {
	for seed := range uint64(10) {
		withDistantGroup(t, zoneTrip, zoneTrip, func(t *testing.T, g *distantGroup) {
			g.setFault(func(to metadata.NodeID, number int, send sendCall) ([]byte, error) {
				random := rand.New(rand.NewPCG(seed, uint64(number)<<8|uint64(to)))
				wait(time.Duration(random.Int64N(int64(zoneTrip / 2))))

				switch random.IntN(20) {
				case 0:
					return nil, transport.ErrConnectionLost
				case 1:
					send()
					return nil, transport.ErrConnectionLost
				default:
					return send()
				}
			})

			g.write(150, small, writeGap)
			g.converge()
		})
	}
}

func TestPipelinedEntriesCommitAfterTheLeadersSync(t *testing.T) {
	withDistantGroup(t, zoneTrip, zoneTrip, func(t *testing.T, g *distantGroup) {
		const leadersSync = 10 * zoneTrip
		until := time.Now().Add(leadersSync)
		g.members[0].disk.syncedUntil.Store(&until)

		took := g.write(2, small, zoneTrip/4)

		if g.leader.pipelinedTo(2) != 1 || took[1] != leadersSync-zoneTrip/4 {
			t.Errorf("after %d pipelined requests the commits took %v", g.leader.pipelinedTo(2), took)
		}
	})
}

func TestFollowerWithASlowDiskSyncsSeveralRequestsAtOnce(t *testing.T) {
	const syncTime = 15 * time.Millisecond
	withDistantGroup(t, zoneTrip, zoneTrip, func(t *testing.T, g *distantGroup) {
		g.onlySecond()
		disk := g.members[1].disk
		disk.syncTime.Store(int64(syncTime))

		wantAtMost(t, g.write(300, small, writeGap), oneTrip+2*syncTime)

		if syncs, requests := disk.syncs.Load(), g.leader.pipelinedTo(2); syncs > int64(requests)/2 {
			t.Errorf("the follower synced %d times for %d requests", syncs, requests)
		}
		g.converge()
	})
}

func TestStalledLinkHoldsABoundedNumberOfRequests(t *testing.T) {
	withDistantGroup(t, zoneTrip, zoneTrip, func(t *testing.T, g *distantGroup) {
		g.onlySecond()
		stallEnds := time.Now().Add(800 * time.Millisecond)
		g.setFault(func(_ metadata.NodeID, _ int, send sendCall) ([]byte, error) {
			wait(time.Until(stallEnds))
			return send()
		})

		g.write(300, small, writeGap)

		g.leader.change(func() {
			if g.leader.mostAtOnce != pipeline.MaxRequests {
				t.Errorf("%d pipelined requests were in flight, want %d", g.leader.mostAtOnce, pipeline.MaxRequests)
			}
		})
		g.converge()
	})
}

func TestDeferredFollowerTakesOverFromAStalledLink(t *testing.T) {
	withDistantGroup(t, zoneTrip, zoneTrip+writeGap, func(t *testing.T, g *distantGroup) {
		var stall sync.WaitGroup
		stall.Go(func() {
			wait(500 * time.Millisecond)
			g.leader.change(func() { g.leader.roundTrips[2] = 10 * time.Second })
		})

		took := g.write(800, small, writeGap)
		stall.Wait()

		wantAtMost(t, took, (slowFactor+2)*oneTrip)
		wantAtMost(t, took[500:], oneTrip+2*writeGap)
	})
}

func TestRequestsOfADeposedLeaderChangeNothing(t *testing.T) {
	withDistantGroup(t, zoneTrip, zoneTrip, func(t *testing.T, g *distantGroup) {
		arrival := time.Now().Add(10 * zoneTrip)
		g.setFault(func(_ metadata.NodeID, _ int, send sendCall) ([]byte, error) {
			wait(time.Until(arrival))
			return send()
		})

		var futures []raft.ApplyFuture
		for range 5 {
			futures = append(futures, g.members[0].raft.ApplyLog(fresh("old"), 0))
			wait(zoneTrip / 8)
		}
		wait(zoneTrip)
		g.elect(1).propose(0, 10)

		failed := slices.IndexFunc(futures, func(future raft.ApplyFuture) bool { return future.Error() != nil })
		if failed != 1 {
			t.Errorf("the first record that failed is number %d, want the first pipelined one", failed)
		}

		wait(time.Until(arrival) + zoneTrip)
		g.level(11, time.Second)
		g.same()
	})
}

func TestRemovedFollowerGetsNoPipelinedRequests(t *testing.T) {
	withDistantGroup(t, zoneTrip, zoneTrip/2, func(t *testing.T, g *distantGroup) {
		var before int
		var removal sync.WaitGroup
		removal.Go(func() {
			wait(5 * zoneTrip)
			if err := g.members[0].raft.RemoveServer(testID(3), 0, 0).Error(); err != nil {
				t.Error(err)
			}
			before = g.leader.pipelinedTo(3)
		})

		g.write(400, small, writeGap)
		removal.Wait()

		if after := g.leader.pipelinedTo(3); before == 0 || after != before {
			t.Errorf("node 3 had %d pipelined requests at its removal, and then %d", before, after)
		}
	})
}

func TestFollowerWithAFullDiskHoldsNoRequests(t *testing.T) {
	withDistantGroup(t, zoneTrip, zoneTrip, func(t *testing.T, g *distantGroup) {
		g.members[2].disk.full.Store(true)

		wantAtMost(t, g.write(50, small, writeGap), oneTrip)
		calls := g.leader.pipelinedTo(3)
		if waiting := g.members[2].facade.local.inbound.Load(); calls == 0 || waiting > 0 {
			t.Errorf("%d of %d pipelined requests wait for refused entries", waiting, calls)
		}

		g.members[2].announce(g.members[0])
		g.write(50, small, writeGap)
		if again := g.leader.pipelinedTo(3) - calls; again > 0 {
			t.Errorf("%d requests were pipelined behind a retry", again)
		}

		g.members[2].disk.full.Store(false)
		g.members[2].announce(g.members[0])
		g.converge()
	})
}

func TestLateResponseDoesNotPutAFullFollowerBackInSync(t *testing.T) {
	withDistantGroup(t, zoneTrip, zoneTrip, func(t *testing.T, g *distantGroup) {
		g.setFault(func(to metadata.NodeID, number int, send sendCall) ([]byte, error) {
			reply, err := send()
			if to == 3 && number == 1 {
				g.members[2].disk.full.Store(true)
				wait(10 * zoneTrip)
			}
			return reply, err
		})

		g.write(12, small, zoneTrip/4)
		wait(10 * zoneTrip)

		leader := g.members[0]
		match := leader.facade.Matches(segment.Term(leader.raft.CurrentTerm()))[testID(3)]
		if match.InSyncForClients(time.Now()) {
			t.Errorf("the full follower is in sync: %+v", match)
		}
	})
}

func TestFollowerWithReadersLearnsOfACommitWhileRequestsAreInFlight(t *testing.T) {
	withDistantGroup(t, zoneTrip, zoneTrip, func(t *testing.T, g *distantGroup) {
		g.onlySecond()
		wait(time.Second)
		g.members[0].facade.Expedite(2, time.Minute)

		g.members[0].raft.ApplyLog(fresh("first"), 0)
		wait(zoneTrip * 3 / 4)
		g.members[0].raft.ApplyLog(fresh("second"), 0)
		wait(zoneTrip*3/4 + time.Millisecond)

		if applied := g.members[1].machine.count(); applied != 1 {
			t.Errorf("half a round trip after the first commit, the follower has applied %d records", applied)
		}
	})
}

func TestQuickerFollowerTakesOverWithoutDelayingACommit(t *testing.T) {
	withDistantGroup(t, zoneTrip, zoneTrip+2*writeGap, func(t *testing.T, g *distantGroup) {
		var change sync.WaitGroup
		change.Go(func() {
			wait(400 * time.Millisecond)
			g.leader.change(func() { g.leader.roundTrips[3] = zoneTrip * 3 / 4 })
		})

		took := g.write(600, small, writeGap)
		change.Wait()

		wantAtMost(t, took, oneTrip)
		wantAtMost(t, took[500:], zoneTrip)
	})
}

func TestLeaderThatIsDeposedWhileItReadsPipelinesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		instance, entries := leading(2, 4), filled(t, 2, 3)
		deposing := sourceFunc(func(first segment.Index, count, maxBytes int) ([]byte, []EntryHeader, error) {
			if first == 4 {
				instance.change(func(r *fakeRaft) { r.state, r.term, r.commit = raft.Follower, 3, 4 })
			}
			return entries.ReadEntries(first, count, maxBytes)
		})

		links := pipeline.NewLinks(transport.DefaultPeerMemory)
		links.To(2).NotePing(zoneTrip, time.Now())

		network := newFakeNetwork(t)
		network.deliveries = func(_, _ metadata.NodeID, method transport.Method) []time.Duration {
			if method == transport.MethodRaftAppendPipelined {
				t.Error("a former leader has pipelined a request in its old term")
			}
			return []time.Duration{zoneTrip}
		}
		newEndpoint(t, network, 2, Config{Source: &memLog{}}).answer(t, accepts)
		leader := newEndpoint(t, network, 1, Config{Source: deposing, Links: links, Behind: func(segment.Index) int64 { return small }})
		leader.Bind(instance)

		leader.appendTo(2, &raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 1, PrevLogTerm: 1, Entries: entries.raftEntries(t, 2, 2)})
		leader.EntriesStored(4)
		leader.appendTo(2, &raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 2, PrevLogTerm: 2, Entries: entries.raftEntries(t, 3, 3)})

		if instance.State() != raft.Follower {
			t.Error("the leader has not read the entry to pipeline")
		}
	})
}
