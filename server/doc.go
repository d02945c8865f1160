// Package server is a Millrace broker: it speaks the Kafka protocol to clients
// over the partitions of package replication.
//
// Package internal/network reads requests and writes responses; dispatch.go connects it with the
// handlers. Produce begins on a connection's reader (00_produce.go): each request, or convoy of
// small ones, has a goroutine that checks and compresses while earlier ones wait for the disk, and
// offers its batches to the partitions when the request before it has.
//
// # The files
//
// One file an API key, named by the key: 00_produce.go, 01_fetch.go and so on.
// api.go has the one table of them; dispatch, ApiVersions and the tests are made
// from it. Beside the handlers:
//
//   - broker.go, config.go, ready.go   a whole broker: Open, WaitReady, Close, Kill
//   - fetch_encode.go, fetch_session.go, inflate.go   the parts of Fetch
//   - batch.go, convoy.go, growth.go, refusals.go   the parts of Produce
//   - vacancies.go, farewell.go      clients of a leader that is gone, or going
//   - creation.go            new topics, asked for or automatic
//   - recover.go             a partition that has lost the majority of its replicas
//   - cluster.go, host.go    what the handlers need of the layer below
//   - groups.go              the coordinators of package groups, wired up
//   - errors.go              errors and the Kafka codes they become
//
// Each API has a script in testdata/apis, which is played in every version: it shows what each
// field does, or says why it does nothing (fields_test.go).
//
// # Rules
//
// An error code is a promise. What may be in the log is never answered with a
// code that says it is not (errors.go); OFFSET_OUT_OF_RANGE, which makes
// consumers jump, is said by a ready leader only; and a leader is ready only when
// its no-op is applied, because before that its high watermark may lie below
// records that were acknowledged.
package server
