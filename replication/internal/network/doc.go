// Package network has no code. The packages below it carry the traffic between brokers, and decide
// who may use it, and how fast:
//
//	transport  the connections between brokers, calls on them, and whether a peer is silent
//	history    whether two brokers remember the same past of their disks, which each handshake asks
//	rpctls     mutual TLS on the RPC port
//	links      which connections have TLS, and whether a cluster can require it
//	rpccode    the codes with which a broker rejects another's request
//	pipeline   when a leader sends a distant follower more before its response
//	notices    when a leader tells its followers the commit index
//	rounds     how many replication rounds a broker has in flight
//	copyrate   how fast a broker copies replicas when no rate is set
//
// None of them links raft. Its messages are in raftadapter/raftgroup.
package network
