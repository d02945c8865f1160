// Package erasure is the client's side of an erasure (docs/internals/erasure.md), for the command line, the SDK and
// the console. The SDK links it, so what needs schemas or the filter language comes with the request, as a [Search].
//
// [Eraser.Plan] reads the topics and changes nothing. [Plan.Begin] cancels scheduled records, writes tombstones and
// gives the orders. [Plan.FollowLetters] then covers the dead letters that were written meanwhile. [Eraser.Status]
// asks every broker how far it has come.
//
// Which records are chosen is decided in choice.go, letters.go and schedule.go, and which orders follow from that in
// orders.go. Those files do no I/O. No error of this package has a key.
package erasure
