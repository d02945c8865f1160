package postgres

import (
	"fmt"

	"github.com/millrace/millrace/cmd/internal/connector/postgres/pgdb"
)

const newSnapshotRemedy = `stop the connector, run "millrace connector delete -f FILE NAME", and start it again for a new snapshot (with snapshot: never, also run a backfill)`

// gapError says why the database cannot go on from the position.
type gapError string

func (e gapError) Error() string {
	return string(e) + ", so changes could be missed; " + newSnapshotRemedy
}

const errOtherHistory gapError = "the database's log differs from the one that was read, as after a restore"

// upstream is what a database has of a connector.
type upstream struct {
	database    string
	databaseOID uint32
	history     pgdb.History
	slot        pgdb.Slot
	publication pgdb.Publication
}

// checkSameDatabase fails if a position is of another database.
func checkSameDatabase(p position, u upstream) error {
	const remedy = `correct url, or if that one is gone for good, stop the connector and run "millrace connector delete --keep-slot NAME" for a new snapshot`

	switch {
	case !p.exists():
		return nil
	case p.SystemID != u.history.SystemID:
		return fmt.Errorf("the server has the system identifier %s, and the position is of another server, %s; %s", u.history.SystemID, p.SystemID, remedy)
	case p.Database != u.database && p.DatabaseOID != u.databaseOID:
		// It was neither renamed nor recreated.
		return fmt.Errorf("the position is of another database, %q; %s", p.Database, remedy)
	}
	return nil
}

// checkContinuity fails unless the database has every change since the position.
func checkContinuity(p position, u upstream) error {
	if err := checkSameDatabase(p, u); err != nil {
		return err
	}

	name := u.publication.Name
	if u.slot.Exists && (!p.exists() || u.slot.Database != u.database) {
		return fmt.Errorf("the slot %s exists, but this cluster has no position in it, so it may be another cluster's; "+
			"give the connector another name, or if nothing uses the slot, run: SELECT pg_drop_replication_slot('%s')", name, name)
	}

	if !p.hasSlot() {
		// Set-up goes on, but it cannot put a publication before a slot that exists.
		if u.slot.Exists && u.publication.OID == 0 {
			return droppedPublication(name)
		}
		return nil
	}

	if err := checkSlot(p, name, u.slot); err != nil {
		return err
	}
	if u.publication.OID != p.Publication {
		return droppedPublication(name)
	}
	return checkHistory(p, u.history)
}

func droppedPublication(name string) error {
	return gapError("the publication " + name + " was dropped or renamed")
}

func checkSlot(p position, name string, slot pgdb.Slot) error {
	switch {
	case !slot.Exists:
		return gapError("the slot " + name + " is missing, as after a failover or a restore, or under Patroni without " +
			`"ignore_slots: [{name: ` + name + `, type: logical}]"`)
	case slot.WasIdle:
		return gapError("the slot " + name + " is lost, since it was unused for idle_replication_slot_timeout")
	case slot.IsLost:
		return gapError("the slot " + name + " is lost, as when it exceeds max_slot_wal_keep_size")
	case slot.Confirmed == 0:
		return gapError("the slot " + name + " is being created anew")
	case slot.Confirmed > p.LSN:
		return gapError("the slot " + name + " is ahead of the position, as when another program has read or recreated it")
	}
	return nil
}

func checkHistory(p position, history pgdb.History) error {
	end := history.Ends[p.Timeline]
	switch {
	case p.LSN <= end && p.Last.Commit.LSN < end:
		return nil
	case history.Refusal != nil:
		return gapError(fmt.Sprintf("the database has had a failover, and does not tell where (%v)", history.Refusal))
	case history.Timeline == p.Timeline:
		return gapError("the database's history ends before the position, as after a restore")
	}
	return gapError("the database's history forks before the position, as after a failover to a standby that was behind")
}
