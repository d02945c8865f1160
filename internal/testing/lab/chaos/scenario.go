//go:build linux

package chaos

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/testing/durability/txnload"
)

// scenario is one fault of the catalog.
type scenario struct {
	// number is the fault's ID: C crash, D disk, N network, T clock and pause, M membership, K
	// clients, I identity, S sickness. F is for the failover promises, which are outside the catalog.
	number string
	title  string
	// brokers is how many there are; 0 means three.
	brokers int
	// replicas is how many each partition has; 0 means one on every broker.
	replicas int
	// volumes puts every broker's data directory on its own disk, which can be filled and frozen.
	volumes bool
	// proxied routes traffic between brokers through proxies, which can delay and corrupt it.
	proxied bool
	// layout says how far apart the brokers are.
	layout layout
	// flaky makes client connections sometimes break before a response is read.
	flaky bool
	// rate is what each of the producers sends, in records a second; 0 means 1,500.
	rate int
	// commitInterval is passed to durability.Target.
	commitInterval time.Duration
	// transactional makes the load of transactions heavy, and favor is passed to txnload.Config.
	transactional bool
	favor         txnload.Move
	// limit bounds the whole scenario; 0 means scenarioLimit.
	limit time.Duration
	// onRequest marks a scenario that is too long for a full round; it runs only when named.
	onRequest bool
	// args are further arguments of every broker.
	args []string
	// grown starts broker 1 without --join, and has the others join it.
	grown bool
	// prelude, unless nil, runs before the load starts. It is for faults that lose records.
	prelude func(ctx context.Context, s *testbed) error
	// play injects the faults. Whatever it leaves broken is healed afterward.
	play func(ctx context.Context, s *testbed) error
}

// layout is where the brokers of a scenario are.
type layout int

const (
	// zones: all links have the round trip of -rtt, so leaders pipeline.
	zones layout = iota
	// oneFar: those of the last broker take farFactor times as long.
	oneFar
	// oneRack: no link has a delay. That tests replication without pipelining, and the tightest time limits.
	oneRack
)

// distances returns the round trips of a scenario in a run with that -rtt.
func (sc scenario) distances(roundTrip time.Duration) distances {
	if roundTrip == 0 {
		return distances{}
	}

	switch sc.layout {
	case zones:
		return distances{roundTrip: roundTrip}
	case oneFar:
		return distances{roundTrip: roundTrip, far: sc.count()}
	default:
		return distances{}
	}
}

// scenarios lists all scenarios, in the order in which they are played.
var scenarios = []scenario{
	{number: "C1", title: "SIGKILL of a leader every few seconds", play: killLeaders},
	{number: "C2", title: "SIGKILL of all brokers at once, restart in random order", play: killAll},
	{number: "C5", title: "five brokers: two paused, one killed, then the other two paused", brokers: 5, play: pausedMajorities},
	{number: "C6", title: "SIGKILL during recovery, twenty times in a row", play: killWhileRecovering},
	{number: "C7", title: "SIGTERM of a leader", play: stopLeaders},
	{number: "C8", title: "SIGKILL of the group's coordinator between commits", play: killCoordinators},
	{number: "C9", title: "SIGKILL of a transaction's coordinator between its markers", proxied: true, rate: 200, transactional: true, play: killBetweenMarkers},
	{number: "C10", title: "rolling restart, six rounds", layout: oneRack, play: withoutVerdict(rollingRestart)},
	{number: "D3", title: "the leader's disk is full, then has space again", volumes: true, play: fullLeader},
	{number: "D4", title: "a follower's disk is full, then has space again", volumes: true, play: fullFollower},
	{number: "D10", title: "bits flip in another third of the logs of each broker", args: []string{"-c", "millrace.scrub.interval.ms=1000"}, play: helicalRot},
	{number: "D15", title: "the leader's disk hangs", volumes: true, play: hungLeader},
	{number: "D16", title: "a follower's disk hangs for half a minute", volumes: true, play: hungFollower},
	{number: "D17", title: "every sync takes up to 200 ms, on all disks", volumes: true, rate: 200, play: withoutVerdict(slowDisks)},
	{number: "N1", title: "the leader is cut from its followers; clients still reach it", play: isolatedLeader},
	{number: "N2", title: "two brokers cannot reach each other; both reach the third", play: partialCut},
	{number: "N3", title: "frames are lost in one direction, each in turn", play: oneWayCuts},
	{number: "N4", title: "a link flaps, a second on and a second off", play: flappingLink},
	{number: "N5", title: "the minority moves every few seconds", play: movingMinority},
	{number: "N6", title: "100 ms delay with 50 ms jitter and 5% loss between brokers", proxied: true, rate: 200, play: withoutVerdict(farApart)},
	{number: "N7", title: "bytes between brokers are flipped", proxied: true, play: flippedBytes},
	{number: "N8", title: "a broker vanishes without a word", play: silentMachine},
	{number: "N11", title: "clients are cut between request and answer", flaky: true, play: cutClients},
	{number: "T2", title: "the leader is paused for 30 s and wakes up replaced", play: pausedLeader},
	{number: "T3", title: "all brokers are paused for a minute", play: pauseAll},
	{number: "T5", title: "one core for everything, and busy neighbours", play: withoutVerdict(starved)},
	{number: "M4", title: "a broker is replaced while it is cut off, and comes back", brokers: 4, replicas: 3, play: removedBroker},
	{number: "M5", title: "replicas are moved by several at once, while leaders are killed", brokers: 4, replicas: 3, play: competingMoves},
	{number: "M6", title: "a dead broker is replaced, another dies meanwhile", brokers: 4, replicas: 3, play: replacedBroker},
	{number: "M7", title: "leadership moves on and on, with kills in between and one far broker", layout: oneFar, play: movingLeadership},
	{number: "M9", title: "five replicas, three, one, three and five again", brokers: 5, play: changingFactor},
	{number: "M11", title: "a broker of another cluster answers at a known address", play: foreignBroker},
	{number: "M12", title: "a broker starts with a full disk, and again with space", volumes: true, play: startWithFullDisk},
	{number: "K3", title: "fenced instances go on, while coordinators are killed", rate: 200, transactional: true, favor: txnload.Successor, play: fenceInstancesAndMembers},
	{number: "K4", title: "EndTxn arrives during the next transaction", rate: 200, transactional: true, favor: txnload.LateEnd, play: repeatMove},
	{number: "K5", title: "SIGKILL of a transaction's coordinator and of a leader at once", rate: 200, transactional: true, play: killCoordinatorAndLeader},
	{number: "K6", title: "commits race the transaction's timeout", rate: 200, transactional: true, favor: txnload.Deadline, play: repeatMove},
	{number: "K8", title: "a hundred SIGKILLs of leaders; a consumer that began at the end", rate: 300, limit: 7 * time.Minute, layout: oneRack, play: killHundredLeaders},
	{number: "I1", title: "copies of all running brokers start", rate: 200, play: keepingIdentities(copiesOfAll)},
	{number: "I2", title: "a copy of one running broker starts", rate: 200, play: keepingIdentities(copyOfOne)},
	{number: "I3", title: "two brokers restart without their volumes, and then with them", rate: 200, play: keepingIdentities(majorityWithoutVolumes)},
	{number: "I4", title: "a new broker has the id of one that then restarts", rate: 200, play: keepingIdentities(newcomerWithTakenID)},
	{number: "I5", title: "a broker with an only replica starts once without its volume", rate: 200, play: onceWithoutVolume},
	{number: "I6", title: "the first broker of a grown cluster starts on an empty disk", rate: 200, grown: true, play: founderOnEmptyDisk},
	{number: "I7", title: "all brokers start without their volumes", rate: 200, play: keepingIdentities(allWithoutVolumes)},
	{number: "I8", title: "a volume is mounted over the folder of a running broker", rate: 200, play: lateMount},
	{number: "I9", title: "a restored disk makes a majority that lacks records", rate: 200, prelude: forgetfulMajority, play: writeOn},
	{number: "I10", title: "all disks are restored from snapshots of different times", rate: 200, prelude: keepingIdentities(restoreAll), play: writeOn},
	{number: "S1", title: "one broker's disk is slow", volumes: true, rate: 200, play: workingRound(slowDisk, workedRoundWithin, "its disk takes")},
	{number: "S2", title: "one of five brokers is stopped most of the time", brokers: 5, replicas: 3, rate: 200, play: workingRound(processorQuota, workedRoundWithin, "stalls")},
	{number: "S3", title: "one broker's large packets are dropped", rate: 200, play: workingRound(wrongMTU, workedRoundWithin, "it is impaired")},
	{number: "S4", title: "one link is broken, and new clients start", rate: 200, play: workingRound(brokenLink, workedRoundWithin, "records do not pass")},
	{number: "S5", title: "one broker is killed every 7 s", rate: 200, play: workingRound(crashLoop, workedRoundWithin, "keeps crashing")},
	{number: "S6", title: "one broker is sick every other minute", rate: 50, limit: 20*time.Minute + scenarioLimit, onRequest: true, play: relapses},
	{number: "F1", title: "a follower is away for a minute", layout: oneRack, play: absentFollower},
	{number: "F2", title: "an old leader has 20,000 entries that nobody else got", layout: oneRack, play: overtakenLeader},
	{
		number: "F3", title: "ten minutes of delay and loss, slow syncs and one core, all at once",
		proxied: true, volumes: true, rate: 100, commitInterval: 2 * time.Second,
		limit: combinedLasts + scenarioLimit, onRequest: true, play: combinedFaults,
	},
}

// list prints the scenarios, and the faults that are left out.
func list(w io.Writer) {
	for _, sc := range scenarios {
		fmt.Fprintf(w, "%-4s %s\n", sc.number, sc.title)
	}
	printLeftOut(w)
}

// result is the outcome of a scenario.
type result struct {
	scenario  scenario
	began     time.Time
	took      time.Duration
	figures   []figure
	counts    durability.Counts
	pipelined int64 // requests
	err       error
}

// print prints one row, and below it the figures or the reason.
func (r result) print(w io.Writer) {
	verdict := "ok"
	if r.err != nil {
		verdict = "FAILED"
	}
	fmt.Fprintf(w, "%-4s %-6s %5.1f s  %8d acknowledged  %s\n", r.scenario.number, verdict, r.took.Seconds(), r.counts.Acknowledged, r.scenario.title)
	for _, f := range r.figures {
		fmt.Fprintf(w, "       %s\n", f)
	}
	if r.err != nil {
		fmt.Fprintf(w, "       %v\n", r.err)
	}
}
