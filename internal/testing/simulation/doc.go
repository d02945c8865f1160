// Package simulation runs whole clusters in one process on virtual time, injects seeded faults, and
// checks what the clusters did:
//
//	make simulate SEEDS=1000
//
// A run has three or four nodes, each with a real replication.Host: real raft groups and real logs,
// on crashing file systems (internal/testing/crashfs) and an in-memory network (transporttest). It runs
// in a testing/synctest bubble, so that ten seconds of faults take a fraction of one. Only the
// network, the disks and the metadata group's store (metamodel) are models. Clients propose batches
// to replicas and read from them as a broker's handlers do; the group coordinators are the real
// ones (server/internal/groups). In two runs of seven there is also a compacted topic, and the committed
// offsets are compacted too. Classic rebalances and processes are left to internal/testing/durability
// and the stories.
//
// In three runs of eleven the nodes are whole brokers instead, and most of the load is that of
// package txnload: transactions and a KIP-848 group, over the Kafka protocol. Half of the victims
// of such a run are coordinators that have just responded to a commit. Beside it runs the share
// group of package queueload, whose state is in the same partition as the committed offsets.
// Half of those runs have an archive, on a store that is slow, fails and loses responses. Their
// loads' topics are tiered, and package archivecheck judges them (property AR).
// Two thirds of the runs with whole brokers also have package keyedload: conditional appends, reads
// by key, and schedules that are compacted all the time (properties KY and SC).
//
// Three of seven runs without whole brokers have a topic that is erased from, by keys and by offsets. Some of those
// orders have an earlier term than their offsets, as after a forced recovery. Each replica must keep all other records,
// and in the end no file may have a chosen one (property ER).
//
// # The faults
//
// The nemesis crashes one node, two, or all at once: the machine loses or tears its unsynced data,
// or only the process dies. It stops nodes gracefully. It isolates nodes, drops links in one
// direction, refuses and resets connections, slows, hangs and fills disks, and flips bits. It lets
// an isolated leader accept writes, die with them and come back. It transfers leaderships in quick
// succession. Faults overlap: a crashed node may stay down during the next ones.
//
// A timed crash only ever finds blocked processes, since virtual time advances only when every
// goroutine is blocked. So half of the faults also arm a crash point: some node dies before or
// after some disk operation, whatever it is doing: an election, a snapshot transfer, a segment
// roll, its own start.
//
// Once a run, a node loses its replica directories, its votes or its whole disk, or is rolled back
// to an old copy of it, while another node is down. The victim is stopped or still running. A
// replica is removed from its group and replaced by a new one, which needs a snapshot for what was
// trimmed. Every third run has a fourth node; replicas move to it and from it, and are reassigned
// before they have arrived. A topic is deleted and created again while nodes that hold the old one
// are down. In some runs two importers race to fill a copy, whose records must keep their offsets.
//
// In every fifth run the topic has millrace.durability=replicated. It is spared the faults that it
// does not promise to survive: a power loss on a second machine before the others have synced what
// the first has lost, and the permanent loss of a replica. Processes still die, and at the end,
// once everything is synced, all nodes lose power: the groups must recover by themselves.
//
// The mux uses TCP and gets TCP's guarantees: a stream arrives whole and in order, or it ends. So a
// lost packet is a late one (link delays change all the time), and lasting loss is silence, after
// which the data in flight still arrives. Every fourth run, and every second with transactions, is
// worse than that: on top of the other faults, requests of any kind between the nodes overtake each
// other within a connection, and arrive again seconds later.
//
// # The oracle
//
// When the faults are over, writes have resumed and the load has ended, every group must have its
// three voters, with lost ones replaced, and they must agree. Then all nodes lose power, and each
// acknowledged event must be on a majority of the disks. All restart, and every replica's files
// must hold what the ledger of internal/testing/durability expects (properties NL, OI, NP, MN, ND and
// LV).
//
// Porcupine must also find each partition's history of appends and reads linearizable: a record's
// offset is the number of records before it, and a read from a confirmed leader sees every record
// that was acknowledged before the read began. The log start is a separate object: an acknowledged
// trim moves it permanently, and no further than requested; replicas may lack what lies below it,
// and nothing else. Each group's committed offset is an object too: a fetch sees the last commit.
//
// checker.Transactions judges the transactions (property TX). After the last power loss they are
// read once more, no replica may have one open, and the replicas must agree on the aborts.
// checker.Queue judges the share group (property QU), which is drained before that power loss and
// again after it.
//
// # An operator's mistakes
//
// Each seed also has a second, smaller run, in which an operator makes one mistake: a copied or
// restored disk, an empty folder, a wrong clock or flag, a small volume. The seeds take the entries
// of the table mistakes in turn. Such a run has three whole brokers with their real policies, one
// partition, and a sparse load that never trims. Nodes crash before, during and after the mistake.
//
// Each mistake checks what the brokers must do about it: who waits, who exits, who keeps its
// incarnation, and what health says. The operator then puts it right, and the oracle above judges
// the run. Only two mistakes may cost the log acknowledged records: a restored disk that forms a
// majority with a broker that was away, and a restore to before the cluster grew. Health must then
// name the broker that has them, and its files must hold each of them.
//
// # A seed
//
// A seed decides the faults and the load. It does not decide how the scheduler runs goroutines, nor
// raft's timeouts, which come from the global random source. So a failing run prints its seed, its
// trace and how often the seed failed again in ten tries; make simulate runs on one processor
// without asynchronous preemption, which keeps the runs of a seed alike. A goroutine that waits for
// a mutex stops the virtual clock, so no code may sleep while it holds a contended one. A run that
// hangs for that reason prints all stacks.
//
// # Bugs that it finds
//
// make planted switches on bugs in the product (package planted), one at a time, and expects each
// to be found. The table shows how many seeds that took, starting from seeds 1000, 2000 and 3000:
//
//	commit clamp off                             2    4    3
//	a sync left out                              1    1    1
//	checks before Apply instead of at append     1    1    1
//	incarnation check off                       22
//	a replica counted before it is seeded       22    6    7
//
// (The incarnation check was only tried from seed 1000.) The bugs in transactions only take the
// seeds that have some. From seed 1 on, these were the first to violate TX:
//
//	a marker's stamp is not checked             63
//	aborts are left out of the checkpoint       21
//	markers are not sent again after a load     10
//
// The same seeds have a queue. The first of them, 8, violates QU if acknowledgments are confirmed
// before they are stored, and also if locked records are left out of the stored state.
//
// The bugs in keyed topics only take the seeds that have that load and no archive, one in eleven.
// They took this many such runs, starting from seeds 1, 1000 and 2000:
//
//	conditions ignore the appends in flight      1    1    1
//	claims are not sent again after a load       1    4    2
//
// A bug that only a mistake shows takes only the runs with that mistake. Starting from seed 1, the
// first such run found each of the eight.
// Not every run shows the trusted empty disk or the broker's own clock, so those can take a few more.
//
// It also found bugs that were not planted. The failure detector replaces a live leader whose
// connections are all reset and refused before that leader's lease is over, and such a leader
// served a stale read. About one fresh seed in 140 hit this, until leaders confirmed their reads
// (Partition.Confirm). And the replicas on an old copy of a disk mistook the registration of the
// process that ran after the copy for their own, took part in an election, and elected a leader
// that lacked what that process had acknowledged. A coordinator rejected the second copy of a share
// group's write as fenced, and a leader that got this response first dropped its workers' locks.
package simulation
