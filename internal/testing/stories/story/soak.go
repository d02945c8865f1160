package story

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

const (
	// soakPartitions is the number of partitions of the soak's load of records.
	soakPartitions = 6
	// faultsPerWait is the number of faults between two waits for the loads. It is above one, so that faults
	// also meet the transactions that an earlier fault has left open.
	faultsPerWait = 3
	// killsPerMillion says how many million records a soak must have written.
	killsPerMillion = 10
	// killsForZombie is the length from which a soak goes on until the group has fenced a zombie.
	killsForZombie = 50
)

// soakOpening gives each broker transactions to coordinate, so that each kill meets some.
const soakOpening = `give the brokers the setting "transaction.state.log.num.partitions=3"
begin with 3 brokers
create topic soak with 6 partitions and 3 replicas
run "topic alter soak -y --set segment.bytes=16MiB"
start a load of records on soak with pauses of 2ms
start a load of transactions with pauses of 50ms
start a load of queues with pauses of 50ms
start a load of keys with pauses of 50ms
start a check of the archive with pauses of 50ms
wait for the loads
`

// A soakFault is some steps, in which broker 1 leads a partition. They end with all brokers running.
type soakFault struct {
	// weight is its relative frequency, and kills is how often it kills.
	weight, kills int
	steps         string
}

// These steps start brokers that are down, and require that writes go on. A majority starts in any order.
const (
	restartOne = "expect writes within 5s\nwait up to 1500ms\nstart brokers 1\n"
	restartTwo = "wait up to 1500ms\nshuffle brokers 1,2\nstart brokers 1\nwait up to 200ms\nstart brokers 2\n"
	restartAll = "wait up to 1500ms\nshuffle brokers 1,2,3\nstart brokers 1\nwait up to 200ms\nstart brokers 2\nwait up to 200ms\nstart brokers 3\n"
)

var soakFaults = []soakFault{
	{weight: 56, kills: 1, steps: "kill brokers 1\n" + restartOne},
	{weight: 8, kills: 2, steps: "kill brokers 1\n" + restartOne + "wait up to 300ms\nkill brokers 1\nstart brokers 1\n"},
	{weight: 8, kills: 1, steps: "shuffle brokers 2,3\nkill brokers 1,2\n" + restartTwo},
	{weight: 14, kills: 1, steps: "kill brokers 1,2,3\n" + restartAll},
	{weight: 9, steps: "stop brokers 1\n" + restartOne},
	{weight: 5, steps: "stop brokers 1,2,3\n" + restartAll},
	// Most leaders wake up with a successor.
	{weight: 12, steps: "freeze brokers 1\nwait up to 5s\nthaw brokers 1\n"},
}

// Soak returns a long story for real processes. Under all loads, three brokers are frozen, stopped and killed,
// until there have been so many kills. For the first half their links have a round trip, unless that is 0, so
// that leaders pipeline.
func Soak(seed uint64, kills int, roundTrip time.Duration) (Story, error) {
	random := rand.New(rand.NewPCG(seed, 0))

	var text strings.Builder
	text.WriteString(soakOpening)

	if roundTrip > 0 {
		fmt.Fprintf(&text, "delay packets between brokers 1 and 2,3 by %v\n", roundTrip/2)
		fmt.Fprintf(&text, "delay packets between brokers 2 and 3 by %v\n", roundTrip/2)
		text.WriteString(`expect the metrics of brokers 1,2,3 to show "replication_pipelined_requests_total >= 1"` + "\n")
	}
	text.WriteString(drawSoakFaults(random, kills/2))

	text.WriteString("mend the links of brokers 1,2\n")
	text.WriteString(drawSoakFaults(random, kills-kills/2))

	if kills >= killsPerMillion {
		fmt.Fprintf(&text, "wait for %d million records\n", kills/killsPerMillion)
	}
	if kills >= killsForZombie {
		text.WriteString("wait for 1 moves of zombie\n")
	}
	text.WriteString("expect soak in sync within 2m\n")

	return Parse(text.String())
}

// drawSoakFaults returns the steps of faults with at least so many kills among them.
func drawSoakFaults(random *rand.Rand, kills int) string {
	var urn []soakFault
	for _, fault := range soakFaults {
		for range fault.weight {
			urn = append(urn, fault)
		}
	}

	var text strings.Builder
	for drawn := 1; kills > 0; drawn++ {
		fault := urn[random.IntN(len(urn))]
		kills -= fault.kills

		fmt.Fprintf(&text, "let broker 1 be the leader of soak/%d\n", random.IntN(soakPartitions))
		text.WriteString(fault.steps)
		text.WriteString("expect writes within 5s\nwait until brokers 1,2,3 are ready\n")

		if drawn%faultsPerWait == 0 {
			text.WriteString("wait for the loads\n")
		}
		text.WriteString("wait up to 2s\n")
	}
	return text.String()
}
