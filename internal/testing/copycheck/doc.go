// Package copycheck is the model check of mirror, backup, restore and archive. It runs ordinary
// operations in a random order, while clients write and read and the store is slow or fails. It has
// one rule: whatever a command reports as complete is complete, and every difference is named.
//
// It drives a millrace executable, and reads the clusters with franz-go. It shares no code with the
// tools that it checks.
//
// These files do no I/O:
//
//	model.go       what the clients were told, and when
//	compare.go     how a cluster differs from that
//	story.go       the steps of a seed, and their form as text
//
// These are the operations, and what must hold after them:
//
//	operations.go  the table of all operations
//	changes.go     brokers, topics, groups, settings, ACLs, quotas and schemas
//	deletions.go   delete and undelete
//	erasures.go    erase, and who may still have an erased record
//	backups.go     backup, archive and restore
//	mirror.go      run, status, verify and promote
//	checks.go      what each report of success promises
//
// The other files are the rig: clusters, commands, clients and the store.
//
// To add an operation, write a method of run that takes a step, and give it a row in operations.go.
// It tells the model what the cluster has confirmed. If it reports something as complete, it calls a
// check. It takes its choices from the step alone, and waits for conditions and never for a time.
package copycheck
