// Package server runs a Millrace broker, which serves the Kafka protocol from replicated
// partitions. Its main type is [Broker]. Any number of brokers can run in one process.
//
//	broker, err := server.Open(ctx, server.Config{DataDir: dir, KafkaAddr: "127.0.0.1:0"})
//	if err != nil {
//		return err
//	}
//	defer broker.Close()
//	if err := broker.WaitReady(ctx); err != nil {
//		return err
//	}
//	// Kafka clients can now connect to broker.KafkaAddr().
//
// The caller must call [Broker.Close], and should set [Config.OnFatal] to learn that the broker
// has stopped because its disk failed. The brokers of a new cluster wait for each other, so open
// all of them before waiting for one.
//
// This package only connects the broker's components; docs/architecture.md describes them.
//
// # Rules
//
// An error code is a promise. If a batch may be in the log, the producer never gets a code that
// says that it is not. Only a ready leader returns OFFSET_OUT_OF_RANGE, which makes consumers reset
// their offsets. A leader is ready only once it has applied the no-op of its term, because before
// that its high watermark may be below acknowledged records.
//
// The broker trusts no length or count from the network. It allocates a frame as the bytes arrive,
// and only Produce and group requests may be large. It scans a body before it decodes it, bounds
// decompression by the size of the output, and takes memory from broker-wide budgets. A request can
// close its own connection but never stop the broker, since handlers run under recover.
//
// The broker sends the bytes of a segment file unchanged, straight from the file, once their
// checksum is verified. Those bytes are never modified afterwards (package segment), because the
// socket still refers to their pages after sendfile has returned.
package server
