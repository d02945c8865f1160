//go:build external && unix

package postgres

import (
	"testing"
	"time"
)

const (
	swappedTopic = "shop.public.t"
	swapTables   = "ALTER TABLE t RENAME TO former; ALTER TABLE fresh RENAME TO t"
	swapWarning  = "has replaced a partitioned table"
)

// newSwapRig has the partitioned table "t", whose connector is stopped, and "fresh" with the row 50.
func newSwapRig(t *testing.T) *rig {
	r := newRig(t)
	r.exec(`CREATE TABLE t (id int PRIMARY KEY) PARTITION BY RANGE (id); CREATE TABLE part PARTITION OF t DEFAULT;
		CREATE TABLE fresh (id int PRIMARY KEY); ALTER TABLE fresh OWNER TO capture; INSERT INTO fresh VALUES (50)`)
	r.startWithRows("t").stop()
	return r
}

// expectSwapped waits for the new table's snapshot, and requires the row 1 of the old one, but not its row 99.
func (r *rig) expectSwapped() {
	r.t.Helper()
	r.expectValues(swappedTopic, `{"id":50}`, `{"id":50}`)
	r.expectValues(swappedTopic, `{"id":1}`, `{"id":1}`)
	r.expectValues(swappedTopic, `{"id":99}`)
}

func TestExternalSwapIsNoticedAtTheOldTablesNextChange(t *testing.T) {
	r := newSwapRig(t)
	c := r.prepare()
	c.tuning.catalogInterval = time.Hour
	c.start()

	r.exec("INSERT INTO t VALUES (1)")
	r.expectValues(swappedTopic, `{"id":1}`, `{"id":1}`)

	r.exec(swapTables + "; INSERT INTO former VALUES (2)")
	c.awaitLog(swapWarning)
	r.expectSwapped()
}

func TestExternalSwapLosesNoEarlierChange(t *testing.T) {
	r := newSwapRig(t)
	r.exec("ALTER PUBLICATION millrace_shop OWNER TO test")
	r.exec("INSERT INTO t VALUES (1)")
	r.exec(swapTables + "; ALTER PUBLICATION millrace_shop ADD TABLE t")

	noticed := r.prepare().startUntil(streamStarted)
	r.exec("INSERT INTO former VALUES (99)")
	noticed.resume()
	r.expectSwapped()
}

func TestExternalSwapIsRememberedAfterAKill(t *testing.T) {
	r := newSwapRig(t)
	r.exec("INSERT INTO t VALUES (1)")
	r.exec(swapTables)

	c := r.prepare()
	c.startUntil(tablesStored)
	c.stop()
	r.exec("INSERT INTO former VALUES (99)")

	r.start().awaitLog(swapWarning)
	r.expectSwapped()
}

func TestExternalSwapThatUnpublishesIsExact(t *testing.T) {
	r := newSwapRig(t)
	r.exec("INSERT INTO t VALUES (1)")
	r.exec(swapTables + "; ALTER PUBLICATION millrace_shop DROP TABLE former; INSERT INTO former VALUES (99)")
	r.exec("DELETE FROM former")

	r.start()
	r.expectSwapped()
}
