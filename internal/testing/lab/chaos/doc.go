// Package chaos runs the fault catalog of docs/internals/fault-tests.md on real brokers. It is
// behind make chaos:
//
//	lab chaos               # all scenarios
//	lab chaos -only C1,N3   # some of them
//	lab chaos -secure       # with TLS on all ports, and a load that logs in and needs ACLs
//	lab chaos -rtt 0        # without a delay between brokers
//	lab chaos -list
//
// Each scenario gets its own cluster of three to five brokers, with producers, consumers and
// watchers running (package durability), and transactions (package txnload). It injects its faults
// and heals them. Then what the clients were told is checked against the segment files of all
// replicas. Every broker runs in a network namespace with its own address, so that a single link
// can be cut in one direction, and on its own small disk if the scenario fills or freezes it. A
// proxy in this process delays a link or corrupts its bytes.
//
// In most scenarios the links between brokers have the round trip of -rtt, so that leaders pipeline.
// A run with such a scenario fails if none has.
//
// It needs Linux, root, /dev/net/tun, and the commands ip, nft, mkfs.ext4, mount, nsenter and diff,
// and names what is missing.
// It prints a row for each scenario, then the faults that processes cannot show with the reason,
// and last "chaos: ok ..." or "chaos: FAILED ...". It always removes what it set up, but keeps the
// data of a failed scenario and prints its directory.
package chaos

import "github.com/millrace/millrace/internal/testing/lab/command"

// Command is lab chaos.
var Command = command.Command{
	Name: "chaos", Summary: "inject network, disk and process faults (Linux, root, nftables)", Setup: setup,
}
