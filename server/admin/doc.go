// Package admin operates a Millrace cluster: it reports health, elects leaders, moves replicas, and
// drains and decommissions brokers. It also manages users and ACLs. The "millrace cluster" commands
// are built on it. For topics and consumer groups, use package client.
//
// A [Service] does all of this with Kafka requests, which it sends through a [Transport]:
//
//	service := admin.New(admin.KgoTransport(kgoClient))
//	moves, err := service.PlanBalance(ctx)
//	if err != nil {
//		return err
//	}
//	return service.Move(ctx, moves, admin.MoveOptions{Throttle: 50 << 20})
//
// The caller sets the time limit through the context: a move takes as long as its data takes, and
// a plan waits until the cluster has a controller. The methods named Plan change nothing.
//
// The cluster holds all state, and the Service none. What a call has begun continues after its
// context ends, and the same call picks it up again, also from another process.
//
// A request that a broker rejects returns an [*Error].
package admin
