package simulation

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/testing/checker"
	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/durability/archivecheck"
	"github.com/millrace/millrace/internal/testing/durability/keyedload"
	"github.com/millrace/millrace/internal/testing/durability/queueload"
	"github.com/millrace/millrace/internal/testing/durability/txnload"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
)

const (
	// recovery is how much virtual time a healed cluster may take until all of it serves: raft's
	// longest backoff is 10 s.
	recovery = 90 * time.Second
	// checkLimit is how much real time porcupine may take.
	checkLimit = 20 * time.Second
)

// Result is what a run did.
type Result struct {
	// Counts are the outcomes of the produced batches.
	Counts durability.Counts
	// Operations is how many appends and reads were checked for linearizability.
	Operations int
	// Longest is the number of operations in the longest history.
	Longest int
	// Commits is how many offset commits and fetches were checked for linearizability.
	Commits int
	// Trims is how many trims were confirmed.
	Trims int
	// Transactions are the totals of the transactional load, in a run that has one.
	Transactions checker.TransactionCounts
	// Queue are the totals of the queue load, which the same runs have.
	Queue checker.QueueCounts
	// Keyed is set if the run had the keyed load, whose events are among the Steps.
	Keyed bool
	// Steps counts the faults by their names.
	Steps map[string]int
	// Trace has a line for each event.
	Trace string
	// Violations counts the violations by their marks. It leaves out what porcupine finds.
	Violations map[durability.Mark]int
	// Err joins every violation that was found. It is nil if there was none.
	Err error

	histories []*history
	positions []*positionHistory
	logs      string
}

// simulate performs one run. It must be called in a testing/synctest bubble. The caller then checks
// the histories outside the bubble, because porcupine's time limit is in real time.
func simulate(seed uint64) *Result {
	s := newSimulation(seed)
	s.cluster = newCluster(seed, s.trace, s.faults)
	s.cluster.replicated = seed%5 == 4
	s.cluster.whole = transactional(seed)
	s.cluster.disordered = seed%4 == 3 || s.cluster.whole && seed%4 == 1
	s.ledger = durability.NewLedger(uint32(seed), s.faults)
	partitions := 1 + s.rng.IntN(2)
	if s.cluster.whole {
		partitions = 1
	} else if seed%4 == 2 {
		partitions = 4 // enough for the nodes to use their journals
	}
	s.load = newLoad(s.cluster, uint32(seed), s.ledger, partitions)
	err := s.run(partitions)
	if err != nil { // a load that is stuck may be missing tiered records
		err = errors.Join(err, s.verifyArchive())
	}
	return s.finish(err)
}

// newSimulation begins a run that has no cluster yet.
func newSimulation(seed uint64) *simulation {
	return &simulation{
		seed: seed, rng: rand.New(rand.NewPCG(seed, 1)), trace: newTrace(), faults: durability.NewFaults(),
		steps: map[string]int{},
	}
}

// finish stops a run that has ended with err, and returns its result.
func (s *simulation) finish(err error) *Result {
	s.stop()
	err = errors.Join(err, s.faults.Err())
	s.steps[crashPointMet] = int(s.cluster.deaths.Load())
	s.steps[requestHeld] = int(s.cluster.disorder.held.Load())
	s.steps[requestRepeated] = int(s.cluster.disorder.repeated.Load())
	r := &Result{
		Counts: s.ledger.Counts(), Trace: s.trace.String(), Violations: s.faults.Counts(), Err: err,
		Steps: s.steps, histories: s.load.histories, positions: s.load.positions, logs: s.logs,
	}
	if load := s.cluster.transactions; load != nil {
		r.Transactions = load.Counts()
		for move, n := range load.Moves() {
			r.Steps[string(move)] = n
		}
	}
	if s.erasures != nil {
		maps.Copy(r.Steps, s.erasures.given)
	}
	if s.queue != nil {
		r.Queue = s.queue.Counts()
	}
	if s.keyed != nil {
		r.Keyed = true
		for _, e := range keyedload.Events {
			r.Steps[string(e)] = s.keyed.Count(e)
		}
	}
	return r
}

// judge checks the histories of a finished run.
func (r *Result) judge() {
	for p, h := range r.histories {
		if h.final == nil {
			continue // the run failed before the unknown outcomes could be resolved
		}
		n, err := h.linearizable(checkLimit)
		r.Operations += n
		r.Longest = max(r.Longest, n)
		r.Trims += h.trims()
		starts, startErr := h.startLinearizable(checkLimit)
		r.Operations += starts
		if err = errors.Join(err, startErr); err != nil {
			r.Err = errors.Join(r.Err, fmt.Errorf("partition %d: %w", p, err))
		}
	}
	r.judgePositions()
}

// judgePositions checks what the groups' clients saw.
func (r *Result) judgePositions() {
	for _, h := range r.positions {
		n, err := h.linearizable(checkLimit)
		r.Commits += n
		r.Err = errors.Join(r.Err, err)
	}
}

// simulation is one run.
type simulation struct {
	seed     uint64
	rng      *rand.Rand
	trace    *trace
	faults   *durability.Faults
	ledger   *durability.Ledger
	cluster  *cluster
	load     *load
	table    *table              // nil in a run without compaction
	erasures *erasures           // nil in a run without them
	imports  *imports            // nil in a run without them
	queue    *queueload.Load     // nil unless the nodes are whole brokers
	keyed    *keyedload.Load     // nil in a run without it
	archive  *archivecheck.Check // nil unless they have an archive
	steps    map[string]int      // counts the injected faults by name
	holders  [][]*node           // by partition: the nodes that have a replica at the end
	logs     string
}

// run starts a cluster and its load, injects faults, heals them, and verifies the result.
func (s *simulation) run(partitions int) error {
	s.cluster.latency()
	m := &nemesis{cluster: s.cluster, load: s.load, steps: steps, rng: s.rng, count: s.steps}
	if err := m.startAll(); err != nil {
		return err
	}
	if err := s.cluster.ready(recovery); err != nil {
		return err
	}
	var err error
	if s.cluster.topic, err = s.cluster.create(topic, partitions, s.configs(), s.rng.Uint64); err != nil {
		return err
	}
	if err := s.createOthers(); err != nil {
		return err
	}
	s.load.start(s.seed)
	if err := s.settled("the start"); err != nil {
		return err
	}
	times := 3 + s.rng.IntN(6)
	if s.cluster.whole && s.seed%3 == 1 { // a later fault might free a transaction that is stuck
		if err := s.injectAndHeal(m, times/2, "half of the faults"); err != nil {
			return err
		}
		times -= times / 2
	}
	if err := s.injectAndHeal(m, times, "the last fault"); err != nil {
		return err
	}
	if err := m.restoreReplicas(); err != nil {
		return err
	}
	if err := s.loseUnsyncedLeader(m); err != nil {
		return err
	}
	if s.keyed != nil {
		s.keyed.Close() // its last records become due while the other loads drain
	}
	if err := errors.Join(s.endLoad(), s.withQueue((*queueload.Load).Drain), s.withTransactions((*txnload.Load).Drain)); err != nil {
		return err
	}
	if err := withLoad(s.keyed, (*keyedload.Load).Drain); err != nil {
		return err
	}
	return s.verify(m)
}

// injectAndHeal injects a number of faults and heals them. It then waits until the cluster has
// settled, and the transactions that the faults left open have ended.
func (s *simulation) injectAndHeal(m *nemesis, times int, name string) error {
	if err := m.run(times); err != nil {
		return err
	}
	m.heal()
	if err := m.startAll(); err != nil {
		return err
	}
	if err := s.settled(name); err != nil {
		return err
	}
	return s.withTransactions((*txnload.Load).AwaitEnded)
}

// loseUnsyncedLeader ends a third of the runs with that fault. A replicated topic does not promise
// to survive it.
func (s *simulation) loseUnsyncedLeader(m *nemesis) error {
	if s.cluster.replicated || s.seed%3 != 2 {
		return nil
	}

	m.awaitReplacements()
	if err := m.loseUnsyncedLeader(); err != nil {
		return fmt.Errorf("%s: %w", unsyncedLeaderStep, err)
	}
	return s.injectAndHeal(m, 0, "the leader's power cut")
}

// createOthers creates the topics beside the main one, and starts what writes to them.
func (s *simulation) createOthers() error {
	if s.cluster.whole {
		return errors.Join(s.startTransactions(), s.startQueue(), s.startKeyed(), s.startArchive())
	}
	if erasing(s.seed) {
		if err := s.startErasures(); err != nil {
			return err
		}
	}
	if s.seed%7 == 2 {
		if err := s.startImports(); err != nil {
			return err
		}
	}
	positions := map[string]string{}
	if s.seed%7 >= 5 {
		positions["cleanup.policy"] = "compact"
		if err := s.startTable(); err != nil {
			return err
		}
	}
	_, err := s.cluster.create(positionsTopic, 1, positions, s.rng.Uint64)
	return err
}

// settled waits until everything serves and each partition acknowledges again.
func (s *simulation) settled(after string) error {
	if err := s.cluster.ready(recovery); err != nil {
		s.faults.Add(durability.LV, "after %s: %v", after, err)
		return err
	}
	limit := time.Now().Add(recovery)
	for p := range s.load.histories {
		for before := s.ledger.AckedEnd(int32(p)); s.ledger.AckedEnd(int32(p)) <= before; time.Sleep(20 * time.Millisecond) {
			if time.Now().After(limit) {
				s.faults.Add(durability.LV, "partition %d acknowledges nothing %v after %s", p, recovery, after)
				return errors.New("the cluster does not serve")
			}
		}
	}
	if err := errors.Join(s.withTransactions((*txnload.Load).AwaitCommits), s.withQueue((*queueload.Load).AwaitAccepts),
		withLoad(s.keyed, (*keyedload.Load).AwaitAppends)); err != nil {
		s.faults.Add(durability.LV, "%v after %s: %v", recovery, after, err)
		return err
	}
	s.trace.add("settled after %s: %+v", after, s.ledger.Counts())
	return nil
}

// endLoad waits until the clients have their responses.
func (s *simulation) endLoad() error {
	close(s.load.finish)
	done := make(chan struct{})
	go func() {
		s.load.wait.Wait()
		close(done)
	}()
	select {
	case <-done:
		return nil
	case <-time.After(recovery):
		s.faults.Add(durability.LV, "a producer had no answer %v after the last fault", recovery)
		return errors.New("the load does not end")
	}
}

// verify checks the replicas against the ledger three times: once they agree, as a power loss on
// all nodes leaves them, and as they serve after it.
func (s *simulation) verify(m *nemesis) error {
	ends, err := s.awaitInSync()
	if err != nil {
		return err
	}
	if s.cluster.replicated {
		time.Sleep(syncedAfter)
	}
	s.trace.add("the power of all is cut, at the end")
	s.cluster.crashAll(crashfs.CrashOptions{})
	replicas, err := s.replicas()
	if err != nil {
		return err
	}
	for p := range ends {
		s.ledger.CheckMajority(int32(p), replicas[p], members)
	}
	if err := m.startAll(); err != nil {
		return err
	}
	if err := s.cluster.ready(recovery); err != nil {
		s.faults.Add(durability.LV, "after the last power cut: %v", err)
		return err
	}
	if err := errors.Join(s.lastReads(ends), s.lastRecreated(m.recreated), s.table.last(), s.imports.last(), s.erasures.last(), s.verifyArchive()); err != nil {
		return err
	}
	if err := errors.Join(s.withTransactions((*txnload.Load).Verify), s.withTransactions(s.checkReplicas)); err != nil {
		return err
	}
	if err := errors.Join(s.withQueue((*queueload.Load).Drain), withLoad(s.keyed, (*keyedload.Load).Drain)); err != nil {
		return err
	}
	s.stopNodes()
	if replicas, err = s.replicas(); err != nil {
		return err
	}
	for p, end := range ends {
		contents := s.ledger.CheckAll(replicas[p], end)
		if len(contents) == 0 {
			return fmt.Errorf("no replica of partition %d is left", p)
		}
	}
	return nil
}

// awaitInSync waits until every partition has its assigned replicas, with lost ones replaced, and
// all of them have applied the same entries. It returns the high watermarks.
func (s *simulation) awaitInSync() ([]int64, error) {
	ends := make([]int64, len(s.load.histories))
	s.holders = make([][]*node, len(ends))
	for limit := time.Now().Add(recovery); ; time.Sleep(20 * time.Millisecond) {
		if s.agree(ends) {
			return ends, nil
		}
		if time.Now().After(limit) {
			s.faults.Add(durability.LV, "the replicas are not in step %v after the load ended", recovery)
			return nil, errors.New("the replicas are not in step")
		}
	}
}

func (s *simulation) agree(ends []int64) bool {
	for p := range ends {
		end, begin, first := int64(0), segment.Offset(0), true
		holders := s.cluster.holders(int32(p))
		if len(holders) != members {
			return false
		}
		s.holders[p] = holders
		for _, n := range holders {
			r, _ := n.replica(int32(p))
			if r == nil || !n.complete(int32(p)) || r.Log().HighWatermark() != r.Log().NextOffset() {
				return false
			}
			own, start := int64(r.Log().HighWatermark()), r.Log().StartOffset()
			if first {
				end, begin, first = own, start, false
			} else if own != end || start != begin {
				return false
			}
		}
		if ends[p] = end; end < s.ledger.AckedEnd(int32(p)) {
			s.faults.Add(durability.NL, "partition %d ends at %d on all replicas, acknowledged up to %d", p, end, s.ledger.AckedEnd(int32(p)))
		}
	}
	return true
}

// lastReads reads every partition in full from its leader, which resolves the appends of unknown
// outcome.
func (s *simulation) lastReads(ends []int64) error {
	for p, end := range ends {
		c := &client{load: s.load, id: int(s.load.clients.Add(1)), rng: s.rng}
		limit := time.Now().Add(recovery)
		for !c.readOnce(int32(p), end) {
			if time.Now().After(limit) {
				s.faults.Add(durability.LV, "partition %d has no ready leader after the last power cut", p)
				return errors.New("nobody can be read from")
			}
			time.Sleep(20 * time.Millisecond)
		}
	}
	return s.lastPositions()
}

// lastPositions fetches every group's committed offset once more.
func (s *simulation) lastPositions() error {
	for _, h := range s.load.positions {
		c := &client{load: s.load, id: int(s.load.clients.Add(1)), rng: s.rng}
		for limit := time.Now().Add(recovery); ; time.Sleep(20 * time.Millisecond) {
			if p := c.coordinator(); p != nil && c.fetchPosition(h, p) {
				break
			}
			if time.Now().After(limit) {
				s.faults.Add(durability.LV, "%s has no coordinator after the last power cut", h.group)
				return errors.New("nobody coordinates the groups")
			}
		}
	}
	return nil
}

// replicas finds each partition's directories on the nodes that hold its replicas.
func (s *simulation) replicas() ([][]durability.Replica, error) {
	byPartition := make([][]durability.Replica, len(s.load.histories))
	for _, n := range s.cluster.nodes {
		if !slices.ContainsFunc(s.holders, func(holders []*node) bool { return slices.Contains(holders, n) }) {
			continue
		}
		disk := n.Disk().Clone(0) // so that the node replays its journal too
		if err := replication.ReplayJournal(disk, dataDir, slog.New(slog.DiscardHandler)); err != nil {
			return nil, err
		}
		found, err := durability.FindReplicas(disk, dataDir, int(n.id), s.cluster.topic.Name)
		if err != nil {
			return nil, err
		}
		for _, r := range found {
			if !slices.Contains(s.holders[r.Partition], n) {
				continue // it moved away
			}
			byPartition[r.Partition] = append(byPartition[r.Partition], r)
		}
	}
	for p, replicas := range byPartition {
		found := s.load.histories[p].sightings()
		if len(replicas) > 0 {
			if err := s.ledger.Walk(replicas[0], func(offset int64, e durability.Event) { found[value(e)] = offset }); err != nil {
				return nil, err
			}
		}
		s.load.histories[p].final = found
	}
	return byPartition, nil
}

// stop joins everything that the run started: a bubble must be empty when it ends.
func (s *simulation) stop() {
	s.load.abandon()
	if s.cluster.transactions != nil {
		s.cluster.transactions.Close()
	}
	if s.queue != nil {
		s.queue.Close()
	}
	if s.keyed != nil {
		s.keyed.Close()
	}
	if s.archive != nil {
		s.archive.Close()
	}
	s.stopNodes()
	for _, n := range s.cluster.machines() {
		for i, log := range n.logs {
			s.logs += fmt.Sprintf("log of %s, process %d:\n%s", n, i+1, log)
		}
	}
	for _, h := range s.load.histories {
		h.complete()
	}
}

func (s *simulation) stopNodes() {
	for _, n := range s.cluster.machines() {
		if p := n.detach(); p != nil {
			s.cluster.network.Kill(n.Host())
			p.close()
		}
		n.crashing.Wait()
	}
}
