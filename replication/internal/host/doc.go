// Package host wires the components of one node together, and starts and stops them:
//
//	h, err := host.Open(ctx, config)
//	err = h.WaitReady(ctx)
//	leader, known := h.Leaders.Leader(topicID, 0)
//	err = h.Shutdown(ctx)
//
// It also adds up what they know, for readiness and health. No component imports it: each receives
// from here only what it needs.
// Package replication offers a Host to the server.
//
// One component lies below it:
//
//	manager  creates, opens and removes replicas as the metadata says, and has lost ones replaced
package host
