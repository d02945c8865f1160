// Package server is a Millrace broker: it speaks the Kafka protocol to clients
// over the partitions of package replication.
//
// # A request's way
//
//	socket ── reader ──────────────────────────► calls ──► answerer ── socket
//	          length checked, memory taken,      (queue,   runs or finishes one
//	          header and body walked, decoded     bounded)  call after the other
//	             │ Produce only                              ▲
//	             └─► prepare ─► queue in order ─► committed ─┘
//	                 (check, compress)
//
// Each connection has two goroutines. The reader (receive.go) checks a frame's
// length before anything is allocated, takes its memory from the node's budget,
// walks the body against its shape (scan.go) and only then lets kmsg decode it.
// The answerer runs the handlers one after the other, so answers keep the order
// of requests. Produce begins on the reader's side (00_produce.go): each request, or convoy of small ones,
// has a goroutine that checks and compresses while earlier ones wait for the
// disk, and offers its batches to the partitions when the request before it has;
// it overtakes nothing but a long poll.
//
// # The files
//
// One file an API key, named by the key: 00_produce.go, 01_fetch.go and so on.
// api.go has the one table of them; dispatch, ApiVersions and the tests are made
// from it. Beside the handlers:
//
//   - broker.go, config.go, ready.go   a whole broker: Open, WaitReady, Close, Kill
//   - listener.go, conn.go, receive.go   connections and their time-outs
//   - connlimits.go, descriptors.go      how many of them; complaints.go logs what they do wrong
//   - memory.go, budget.go, turnstile.go, socket_*.go   what requests and answers may cost, whatever clients do
//   - frame.go, scan.go, shapes.go   what comes in, before it is decoded
//   - answer.go, sendfile_*.go       what goes out; segment files by sendfile
//   - fetch_encode.go, fetch_session.go, inflate.go   the parts of Fetch
//   - batch.go, convoy.go, framepool.go, growth.go, refusals.go   the parts of Produce
//   - vacancies.go, farewell.go      clients of a leader that is gone, or going
//   - creation.go            new topics, asked for or automatic
//   - recover.go             a partition that has lost the majority of its replicas
//   - cluster.go, host.go    what the handlers need of the layer below
//   - groups.go              the coordinators of package groups, wired up
//   - errors.go              errors and the Kafka codes they become
//   - http.go, metrics.go    health, metrics, version, profiles
//   - meters.go, metrics_*.go        what is counted on the way, and what a scrape looks up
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
//
// No length or count from the network is believed: frames are allocated
// as their bytes arrive; only Produce and group requests may be large; bodies are walked before they are decoded, decompression is
// bounded by its output, and memory is taken from budgets of the node. What a
// client sends can end its own connection, never the broker: handlers run under
// recover.
//
// Bytes of a segment file are sent as they are, from the file, once their
// checksum was verified. The file is never changed after that (package segment),
// because the socket refers to its pages after sendfile has returned.
package server
