// Package admission bounds the memory that requests and responses in flight hold, so that clients
// that stop sending or reading cannot starve the others. It protects the broker; it is no place for
// quotas, which share a healthy broker among its users.
//
// A broker has one [Memory], each connection an [Account], and each request or response a [Claim]:
//
//	memory := admission.New(size, openSegments)
//	var account admission.Account
//
//	claim := memory.NewClaim(&account, admission.ProducePool)
//	if err := claim.ReservePaced(ctx, n); err != nil {
//		return err // close the connection
//	}
//	defer claim.Release()
//
// The caller must release every claim, and must report to the account what the connection has
// produced and read. While it waits for a client, it must ask ShouldEvict after each [StallCheck]
// without progress, and close the connection if told to. The package does no I/O.
//
// # Rules
//
// A request holds memory while its client sends it, and a response while its client reads it. A
// client may stop doing either. Four rules keep that from hurting other clients:
//
//  1. Small requests and responses ([Allowance]) are free and never wait. A connection has few of
//     them at a time.
//  2. millrace.request.memory.bytes is divided into pools, so that consumers do not block
//     producers, and no response waits for memory that later requests hold.
//  3. A connection is trusted with as many bytes as it has already transferred. For more it is
//     untrusted and draws on a separate budget. There, clients that never finish anything compete
//     only with each other and with new connections, which that budget serves first.
//  4. A connection that makes no progress is closed when others wait for the memory that it holds.
//
// Responses that no client reads cost CPU time too, which the pacing gate bounds: see [Pacer].
package admission
