package story

import "slices"

// What clients and their records must show. The time of "within" counts from the end of the last step
// that is not in this file, so the shortest limit comes first.
const (
	// ExpectNoGap waits until the producers, a reader, the group and its commits have gone on in each partition
	// of a load of records. None of them may have stood still for longer since the last such step.
	ExpectNoGap Kind = "expect no gap above {duration}"
	// ExpectCommits is about the group of each load of records.
	ExpectCommits   Kind = "expect commits within {duration}"
	ExpectNewClient Kind = "expect a new client of brokers {brokers} to write to {topic}/{partition} within {duration}"
	// ExpectRecords and ExpectQuarantined are about the records of a WriteAside.
	ExpectRecords     Kind = "expect {topic}/{partition} to have the records {label}"
	ExpectQuarantined Kind = "expect brokers {brokers} to have quarantined the records {label} of {topic}"
	// ExpectNothingStale is a Thaw, with a request for the ends of the logs that waits at the broker.
	ExpectNothingStale Kind = "thaw brokers {brokers} and expect no stale offsets of {topic}"
	// ExpectElected requires that some Elect has changed a leader.
	ExpectElected Kind = "expect that a preferred leader was elected"
)

// What the replicas must show.
const (
	// ExpectLeaders asks only the brokers that it names.
	ExpectLeaders  Kind = "expect the leaders of {topic} among brokers {brokers} within {duration}"
	ExpectReplicas Kind = "expect {topic} to be reassigned within {duration}"
	// ExpectInSync requires all that is committed in the files of each replica, and no files of another.
	ExpectInSync Kind = "expect {topic} in sync within {duration}"
	// ExpectEqualLogs requires the same last entry on all running brokers, so nobody may write.
	ExpectEqualLogs Kind = "expect equal logs of {topic} within {duration}"
)

// What processes must show. {who} is "brokers" or "twins", and {pattern} is a regular expression.
const (
	ExpectOutput Kind = `expect "{text}" to print "{pattern}"`
	// ExpectDenial runs its command once, without the operator's profile.
	ExpectDenial Kind = `expect "{text}" without a login to fail with "{pattern}"`
	// ExpectRareOutput does not wait, and its command must succeed.
	ExpectRareOutput Kind = `expect "{text}" to print "{pattern}" at most {number} times`
	ExpectLog        Kind = `expect {who} {brokers} to log "{pattern}"`
	ExpectExit       Kind = `expect {who} {brokers} to exit saying "{pattern}"`
	ExpectRunning    Kind = "expect {who} {brokers} to run"
	// ExpectWaiting watches for four seconds, in which a process must neither exit nor become ready.
	ExpectWaiting Kind = "expect {who} {brokers} to keep waiting"
	// ExpectMetrics compares sums over the brokers, as in "a >= 6" or "a <= 2 * b". A name is a regular
	// expression for the start of a sample, after "millrace_".
	ExpectMetrics Kind = `expect the metrics of brokers {brokers} to show "{text}"`
	// ExpectUntouched follows a MountLate.
	ExpectUntouched Kind = "expect the snapshots of brokers {brokers} to be untouched"
)

// Comparisons with what was noted before.
const (
	NoteElections   Kind = "count the elections in {topic}"
	ExpectElections Kind = "expect at most {number} elections"

	NoteIdentities   Kind = "note the identities of the disks"
	ExpectIdentities Kind = "expect the same identities"

	NoteLogs      Kind = "note the logs of {topic} on brokers {brokers}"
	ExpectEntries Kind = "expect {number} more entries in each noted log within {duration}"

	// NoteLatency needs the topic of package latency, which also has the tolerance.
	NoteLatency   Kind = "note the latency of new clients"
	ExpectLatency Kind = "expect the usual latency of new clients"

	// NoteGap takes the longest time in which a partition of the load of records has acknowledged
	// nothing, since the last such step. {statistic} is "median" or "longest".
	NoteGap    Kind = "note the gap as {label}"
	ExpectGaps Kind = "expect the {statistic} gap of {label} below {duration}"
	// ExpectGapsBeyond adds the same statistic of the gaps "calm", which the machine has without any fault.
	ExpectGapsBeyond Kind = "expect the {statistic} gap of {label} below {duration} plus that of calm"
)

// The values of {who} and {statistic}.
const (
	WhoBrokers = "brokers"
	WhoTwins   = "twins"

	Median  = "median"
	Longest = "longest"
)

// ExpectationKinds lists the kinds of this file. No seed draws them.
var ExpectationKinds = []Kind{
	ExpectCommits, ExpectNewClient,
	ExpectRecords, ExpectQuarantined, ExpectNothingStale, ExpectElected,
	ExpectLeaders, ExpectReplicas, ExpectInSync, ExpectEqualLogs,
	ExpectNoGap, ExpectDenial,
	ExpectOutput, ExpectRareOutput, ExpectLog, ExpectExit, ExpectRunning, ExpectWaiting, ExpectMetrics, ExpectUntouched,
	NoteElections, ExpectElections, NoteIdentities, ExpectIdentities, NoteLogs, ExpectEntries,
	NoteLatency, ExpectLatency, NoteGap, ExpectGaps, ExpectGapsBeyond,
}

// IsExpectation reports whether steps of this kind look at the cluster, to judge it now or later.
func (k Kind) IsExpectation() bool { return slices.Contains(ExpectationKinds, k) }
