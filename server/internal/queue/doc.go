// Package queue has no code. The packages below it are the share groups of KIP-932:
//
//	sharepartition  a group at a partition's leader, which delivers records and writes dead letters
//	sharestate      its locks and retries, as a pure state machine
//	sharerpc        the calls between that leader and the group's coordinator
//	sharegroup      a group at its coordinator: its members and the stored states
//
// A fetch or an acknowledgement goes from server/internal/api/share to sharepartition. That changes
// its sharestate, and stores the change through sharerpc in sharegroup. See
// docs/internals/share-groups.md.
package queue
