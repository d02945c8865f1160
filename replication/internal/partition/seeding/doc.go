// Package seeding is the snapshot transfer for partitions: it copies a log's sealed segments from
// one broker to another (docs/internals/raft.md#snapshot-transfer), on the connection that package
// transport reserves for that. A [Server] sends them, and a [Fetch] receives them. Package log
// defines what is copied, and how it is verified and turned into a log: see its Seed, SeedSource
// and Staging. A replica starts a transfer when a leader's log begins after the entries
// that a follower needs.
//
// # Usage
//
// Error handling is left out. On the sender:
//
//	seeding.NewServer(mux.Handle, seeding.ServerConfig{Open: openSeed})
//
// On the receiver:
//
//	fetch := seeding.Fetch{Network: mux, Node: leader, Group: group,
//		Open: func(seed log.Seed) (seeding.Sink, error) { return log.OpenStaging(options, seed) }}
//	sink, err := fetch.Run(ctx)
//	err = sink.(*log.Staging).Switch() // after closing the replica's old log
//
// A replica sends only applied, and thus committed, entries, so any replica may be asked, even one
// that lags. The caller must check the seed's Index and Term to see whether it reaches far enough.
//
// # Flow control and resumption
//
// The receiver pulls, in reads of at most MaxRead bytes. It keeps up to Fetch.Window bytes of them in
// flight, so that a long link stays full, and fewer while they take over a second. That bounds the
// memory of both sides, and a transfer stops as soon as the receiver does. Both sides may throttle, each
// with one limiter for the whole broker (NewThrottle). After each write, the receiver also leaves
// its disk to others for as long as the write took, unless it knows that it has no producers.
//
// A transfer resumes after a broken connection or a restart of the sender. Because the receiver
// asks for segments, not for a particular copy of them, it also resumes if the sender's seed has
// changed: a trim removed segments, or a truncation reopened the last one. The receiver then gets a
// new description, and Staging keeps whatever still matches.
package seeding
