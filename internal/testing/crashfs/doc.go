// Package crashfs is an in-memory file system that can lose power. It implements vfs.FS for tests:
// whole brokers run on it, are cut off at any point, and restart on whatever a real disk could hold
// at that moment.
//
// # Usage
//
// An [FS] is one disk. A cluster uses one for each broker.
//
//	disk := crashfs.New(seed)
//	disk.Inject(crashfs.Fault{Op: crashfs.OpSync, Nth: 3}) // optional: fail the third sync
//	run(disk.Mount())
//	disk.Crash(crashfs.CrashOptions{})
//	check(disk.Mount()) // sees what survived
//
// Mount returns a vfs.FS for the current boot. Crash ends the boot: every call on its mounts and
// files, in flight or later, fails with ErrCrashed. Give the code under test a Mount, not the FS
// itself, so that a goroutine that outlives the crash cannot touch the next boot's disk.
//
// # What a crash leaves
//
// A file has a durable image, a volatile image, and the ordered list of changes between them. Sync
// makes the volatile image durable. A crash decides at random, from the seed:
//
//   - Each 512-byte sector holds its content after some number of the unsynced writes to it, from
//     none to all, independently of all other sectors. So a write may be dropped, kept or torn, and
//     a later write may survive while an earlier one does not.
//   - The length is that after some number of the unsynced changes, independently of the data:
//     bytes may survive without the length, or the length with zeros. A truncation to a smaller
//     size survives wholly or not at all. If it does not, no later change to the file survives
//     either.
//   - A name that was created, renamed or removed since the last SyncDir of its directory is in its
//     old or its new state, each change independently of the others. A rename within a directory is
//     one change. A rename between two is partly durable after SyncDir of the new directory, and
//     wholly after SyncDir of both.
//
// The odds are also drawn for each file and directory, so that losing all and keeping all are
// frequent, and mixtures occur too.
//
// # Assumptions
//
// Synced sectors do not change, unless a test calls FlipBit or Corrupt. A file with a lot of
// unsynced data (16 MiB, or 16,384 changes) is partly written back on its own, as kernels do;
// callers cannot rely on that.
//
// # Failed syncs
//
// A failed sync behaves as on Linux (fsyncgate). The sectors that it should have written are lost:
// they stay in memory, marked clean, so all readers see them, including a program that starts later
// in the same boot, and later Syncs return nil without writing them. A crash may find some of them
// on disk. Writing such a sector again makes it dirty, and the next Sync makes it durable, but none
// of the other lost sectors. Length changes are in the file system's journal, and remain pending.
//
// The names that a failed SyncDir should have made durable are lost in the same way, until they are
// set or removed again. (On Linux, a journal that cannot be written shuts the file system down, and
// so loses less.)
//
// # Omitted syncs
//
// An environment variable can disable the syncs of one call site, on all disks of the process, to
// see whether a test notices; see EnvOmit.
//
// # Locks
//
// FS.mu guards names, faults and the space count. Each inode has a lock for its data. FS.mu is
// never taken under an inode's lock.
package crashfs
