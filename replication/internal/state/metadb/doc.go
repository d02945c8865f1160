// Package metadb stores the metadata group's log, vote and snapshots in DATA/metadata, and does not
// trust the disk. Its main type, [DB], implements raft's stores. raft-boltdb and raft's file
// snapshots do the writing and provide the crash safety: each call is one transaction, synced
// before it returns.
//
// # Usage
//
// Error handling is left out:
//
//	db, err := metadb.Open(vfs.OS(), dir)
//	defer db.Close()
//	instance, err := raft.NewRaft(config, fsm, db, db, db.Snapshots(), trans)
//
// In a new directory, the caller must set [IdentityKey] before anything else, and make the file
// names durable. [Read] and [Audit] inspect a directory without changing it.
//
// # Corruption
//
// The libraries detect little corruption by themselves. bbolt checksums only its first two pages,
// silently goes back one transaction if the newer of them is bad, and follows whatever the other
// pages say through a memory mapping: into a panic, a SIGBUS or an endless recursion. So this
// package first reads the file as plain bytes, and hands it to bbolt only if all of it is valid.
// Raft then reads from memory, which holds the log as far back as raft keeps it after a snapshot. A
// bit that flips on disk under a running broker is neither applied nor sent, and is found at the
// next start.
//
// DATA/last-metadata is the directory's rollback marker (package witness). It lies outside the
// directory, so that it also detects an older copy of the whole directory.
//
// A directory of segment.FormatMetadata1 gets its checksums at the first write, in two
// transactions: the entries, then the values. Only the second converts it to the new format.
package metadb
