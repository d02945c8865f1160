// Package wire frames and decodes Kafka requests without trusting any length or count in them.
//
// Its main function is [DecodeRequest], which checks a body against the schema of its API before
// kmsg allocates anything for it:
//
//	size, err := wire.FrameLength(prefix, maxRequestBytes)
//	frame, err := wire.ReadFrame(size, readFull)
//	header, body, err := wire.DecodeRequest(frame, api, reserveMemory)
//	out := wire.EncodeResponse(header, response)
//
// The caller must close the connection after any error, because it can no longer tell where the
// next frame begins. It must not reuse a frame while the body is in use: the body's byte slices
// point into it. The package does no I/O and has no state.
//
// # Format
//
// A request, with all numbers big-endian:
//
//	length       int32            of what follows
//	key          int16            the API
//	version      int16            of the request and of its response
//	correlation  int32            repeated in the response
//	client id    nullable string  header v1 and v2 (int16 length, -1 for null)
//	tags         tagged fields    header v2 only, which goes with flexible bodies (KIP-482)
//	body
//
// A response is its length (int32), the correlation id (int32), tags (one zero byte) if its body is
// flexible, and the body. An ApiVersions response has no header tags in any version, because a
// client must be able to read it before it knows which versions the broker supports.
package wire
