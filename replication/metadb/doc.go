// Package metadb keeps the metadata group's log, vote and snapshots in DATA/metadata, and does not
// believe the disk. raft-boltdb and raft's snapshots in files do the writing, and what a crash
// leaves is theirs: each call is one transaction, synced before it returns.
//
//	db.go         DB: what raft calls
//	read.go       Read: everything read and judged, nothing changed
//	format.go     the checksums on entries and values
//	pages.go      bbolt's file, read without bbolt
//	snapshots.go  snapshots, and the checksum on what describes them
//
// By themselves the libraries notice little. bbolt has a checksum on its two first pages alone,
// goes back by one transaction without a word if the newer is bad, and follows whatever the other
// pages say through a mapping: into a panic, a SIGBUS or an endless recursion. So the file is read
// here first, as plain bytes, and bbolt gets it only if all of it is sound. Raft then reads from
// memory, which holds the log as far back as raft keeps it behind a snapshot: a bit that flips
// under a running broker is neither applied nor sent, and is found at the next start.
//
// DATA/last-metadata is the witness of the folder (package witness). It lies outside, so that it
// tells an older copy of the whole folder, too.
//
// A folder of segment.FormatMetadata1 gets its checksums at the first write, in two transactions:
// the entries, then the values. Only the second makes it one of the new format.
package metadb
