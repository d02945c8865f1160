// Package ops builds the Kafka requests that front ends share, and reads their responses. The SDK,
// the command line, the HTTP API and the console only parse their input, call, and show the result:
//
//	found, err := ops.FindCoordinator(ctx, ops.KgoTransport(client), "billing")
//
// A [Transport] is a franz-go client or, inside a broker, a gateway.Client, which acts in the name
// of an HTTP caller.
//
// The four requests that most packages send are each built in one place: [MetadataQuery], [OffsetsQuery],
// [ConfigsQuery] and [Creation].
//
// To add a call, write a function that takes a Transport, or a kmsg.Requestor if the caller chooses
// the broker, and test it with a fake one. A feature with several calls gets a package below this
// one. Timeouts, retries and the wording of errors stay with the caller, except that package
// logreader retries. Names and tags go into package protocol, and decisions that need no request
// into package rules. Beside those, ops imports only the standard library and franz-go.
package ops
