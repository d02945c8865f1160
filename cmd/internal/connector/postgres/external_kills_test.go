//go:build external && unix

package postgres

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/ops/connectorstatus"
)

func TestExternalKillAroundCommit(t *testing.T) {
	r := newRig(t)
	c := r.startCaughtUp()

	for _, at := range []step{changeSent, beforeCommit, afterCommit} {
		t.Logf("kill at %q", at)
		b := c.breakAt(changeSent, at)
		r.changeOrders()
		b.await()
		c.stop()

		r.changeOrders()
		c = r.startCaughtUp()
	}
}

// Each copy commits one chunk, and is killed within the next.
func TestExternalKillAroundChunk(t *testing.T) {
	r := newRig(t)
	r.insert("orders", orderRows+1, 10*rigChunkRows)

	for _, within := range [][]step{{beforeChunk}, {chunkRead}, {chunkSent}, {chunkSent, beforeCommit}, {chunkSent, afterCommit}} {
		c := r.prepare()
		c.startUntil(slices.Concat([]step{chunkSent, afterCommit}, within)...)
		c.stop()

		// Most rows stay unchanged, so only the snapshot can send them.
		r.awaitPublished("orders")
		r.exec("UPDATE orders SET n = n + 1 WHERE mod(id, 7) = 0")
	}
	r.startCaughtUp()
}

func TestExternalKillWithinSplitTransaction(t *testing.T) {
	r := newRig(t)
	r.startCaughtUp().stop()

	// The rows of a COPY share an LSN.
	const copied = 100
	r.exec("COPY orders (id) FROM PROGRAM 'seq 1001 %d'; UPDATE orders SET n = 7; SELECT emit('split')", 1000+copied)

	for _, at := range []step{afterCommit, beforeCommit, changeSent} {
		c := r.prepare()
		c.slowDownChanges()
		c.tuning.splitAfter = 0
		c.startUntil(changeSent, afterCommit, changeSent, at)
		c.stop()
	}

	values, err := readByKey(t.Context(), r.client, ordersTopic)
	must(t, err)
	if sent := len(values) - orderRows; sent == 0 || sent == copied {
		t.Fatalf("%d of %d rows are committed, so the transaction was not split", sent, copied)
	}
	r.startCaughtUp()
}

// slowDownChanges makes each change take as long as a round.
func (c *rigCopy) slowDownChanges() {
	c.tuning.backlogRound = c.tuning.round
	c.tuning.reached = func(at step) error {
		if at == changeSent {
			time.Sleep(c.tuning.round)
		}
		return c.reached(at)
	}
}

func TestExternalCommitResponseLost(t *testing.T) {
	r := newRig(t)
	c := r.startCaughtUp()

	loseCommit := func() {
		b := c.breakAt(changeSent, beforeCommit)
		r.changeOrders()
		b.await()

		lost := c.link.lostCommits.Load()
		c.link.losesCommits.Store(true)
		b.resume()
		eventually(t, func() error {
			if c.link.lostCommits.Load() == lost {
				return errors.New("the copy does not commit")
			}
			return nil
		})
	}

	t.Log("the copy asks again")
	loseCommit()
	c.link.losesCommits.Store(false)
	r.expectAll()

	t.Log("the copy never learns the outcome")
	loseCommit()
	c.stop()
	r.startCaughtUp()
}

// A change between two steps breaks the stream if the slot is older than the publication.
func TestExternalKillBetweenSetUpSteps(t *testing.T) {
	t.Parallel()
	for _, at := range []step{positionRead, positionCreated, publicationCreated, tablesStored, tablesPublished, slotCreated, streamStarted} {
		t.Run(string(at), func(t *testing.T) {
			r := newRig(t)
			c := r.prepare()
			c.startUntil(at)
			c.stop()

			r.exec("UPDATE orders SET n = 1 WHERE id = 1")
			r.start()
			r.awaitPublished("orders")
			r.exec("UPDATE orders SET n = 2 WHERE id = 2")
			r.expectAll()
		})
	}
}

func TestExternalKillWhileAddingTable(t *testing.T) {
	r := newRig(t)
	r.startCaughtUp().stop()

	for i, at := range []step{tablesStored, tablesPublished} {
		added := fmt.Sprint("added", i)
		r.createTable(added, 5)
		r.listed = append(r.listed, added)

		c := r.prepare()
		c.startUntil(at)
		c.stop()

		r.exec("UPDATE %s SET n = 1 WHERE id = 1", added)
		r.startCaughtUp().stop()
	}
}

// depose has a new copy take over from one that waits at a breakpoint. That one then goes on in the
// belief that it is still elected, until its attempt fails.
func (r *rig) depose(frozen *rigCopy, at *breakpoint) {
	r.t.Helper()
	frozen.link.holdsHeartbeats.Store(true)
	backends := selectOne[[]int](r.shopDB, "SELECT array_agg(pid) FROM pg_stat_activity WHERE usename = 'capture'")

	// An outbox message that is older than the slot is not captured.
	if r.has("pg_replication_slots") {
		r.changeOrders()
	}
	successor := r.startCaughtUp()

	at.resume()
	eventually(r.t, func() error {
		r.changeOrders()
		if r.has("pg_stat_activity WHERE pid = ANY($1)", backends) {
			return errors.New("the deposed copy is still connected to the database")
		}
		return nil
	})
	r.expectAll()

	frozen.link.holdsHeartbeats.Store(false)
	frozen.awaitLog("the connector is retrying")
	r.awaitStatus(connectorstatus.Running)

	for _, c := range []*rigCopy{frozen, successor} {
		c.expectNoFailure()
	}
}

// expectNoFailure requires that the copy has at worst been retrying.
func (c *rigCopy) expectNoFailure() {
	c.t.Helper()
	checkNeverFailed(c.t, c.log.String())
}

func checkNeverFailed(t *testing.T, log string) {
	t.Helper()
	for line := range strings.Lines(log) {
		if strings.Contains(line, "the connector has failed") {
			t.Errorf("a copy has reported a failure that needs nobody's help: %s", line)
		}
	}
}

func TestExternalFrozenCopyHoldsSlot(t *testing.T) {
	r := newRig(t)
	frozen := r.startCaughtUp()

	b := frozen.breakAt(changeSent, beforeCommit)
	r.changeOrders()
	b.await()
	r.depose(frozen, b)
}

// The server ends the copy's session, which frees the table.
func TestExternalFrozenCopyHoldsLock(t *testing.T) {
	r := newRig(t)
	frozen := r.prepare()
	b := frozen.startUntil(tableLocked)

	r.exec("BEGIN; SET LOCAL lock_timeout = '30s'; LOCK orders; COMMIT")

	b.resume()
	frozen.awaitLog("idle-in-transaction")
	frozen.expectNoFailure()

	r.changeOrders()
	r.expectAll()
}

func TestExternalDeposedCopyTakesIDLate(t *testing.T) {
	r := newRig(t)
	r.startCaughtUp().stop()

	late := r.prepare()
	r.depose(late, late.startUntil(elected))
}

// The successor creates what the deposed copy is about to create.
func TestExternalCopyDeposedDuringSetUp(t *testing.T) {
	t.Parallel()
	for _, at := range []step{positionCreated, tablesStored} {
		t.Run(string(at), func(t *testing.T) {
			r := newRig(t)
			late := r.prepare()
			r.depose(late, late.startUntil(at))
		})
	}
}

// The copy finds the slot ahead of the position that it has read, and must not report that as a gap.
func TestExternalDeposedCopyHasStalePosition(t *testing.T) {
	r := newRig(t)
	r.startCaughtUp().stop()

	stale := r.prepare()
	r.depose(stale, stale.startUntil(positionRead))
}

func TestExternalSecondCopyStandsBy(t *testing.T) {
	r := newRig(t)
	first := r.startCaughtUp()
	holder := selectOne[int](r.shopDB, "SELECT active_pid FROM pg_replication_slots")

	r.start()
	r.awaitStatus(connectorstatus.Running, "stands by")
	if !r.has("pg_replication_slots WHERE active_pid = $1", holder) {
		t.Error("the second copy has interrupted the first")
	}

	first.stop()
	r.changeOrders()
	r.expectAll()
}
