// Package millraceotel reports a Millrace client to OpenTelemetry. It is a module of its own, so
// that package client links none of OpenTelemetry. Name both in one go get, since this module does
// not choose a version of package client. One option turns it on:
//
//	c, err := client.Open(ctx, addresses, millraceotel.Option())
//
// Each record that is produced then has a span "send TOPIC", whose context travels in the record's
// W3C traceparent and tracestate headers. Each attempt of a handler of Client.Run has a span
// "process TOPIC", which is a child of that span and is in the handler's context. The span of a
// batch has links to its records instead. [Telemetry.Process] does the same in a plain loop.
//
// A record that has a trace context in its headers keeps it, and its send span continues that
// trace. So a trace also leads through an outbox and through retry and dead-letter topics.
//
// Spans and metrics follow version 1.45.0 of the semantic conventions for messaging. The metrics
// are messaging.client.sent.messages, messaging.client.consumed.messages,
// messaging.client.operation.duration and messaging.process.duration. Keys and values of records
// are not reported.
package millraceotel
