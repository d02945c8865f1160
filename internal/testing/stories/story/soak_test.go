package story

import (
	"strings"
	"testing"
	"time"
)

func TestSoakHasItsKillsAndItsDemands(t *testing.T) {
	const kills = 150

	for seed := range uint64(5) {
		soak, err := Soak(seed, kills, 4*time.Millisecond)
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		text := soak.String()

		if got := strings.Count(text, "kill brokers"); got < kills {
			t.Errorf("seed %d has %d kills, want at least %d", seed, got, kills)
		}
		for _, demand := range []string{"wait for 15 million records", "wait for 1 moves of zombie", "pipelined_requests"} {
			if !strings.Contains(text, demand) {
				t.Errorf("seed %d lacks %q", seed, demand)
			}
		}
	}
}

func TestStepsNeedTheirLoads(t *testing.T) {
	const opening = `begin with 1 brokers
create topic orders with 1 partitions and 1 replicas
start a load of records on orders with pauses of 1s
`
	for line, want := range map[string]string{
		"start a sdk producer on orders/0":               "a load has orders to itself",
		"limit the age of orders to 1m":                  "a load has orders to itself",
		"wait for 1 moves of race":                       "no load of transactions runs",
		"start a check of the archive with pauses of 1s": "no load of queues runs",
		"finish the loads\nwait for the loads":           "no load runs",
		"finish the loads\nexpect writes within 5s":      "no load of records runs",
	} {
		_, err := Parse(opening + line)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q gives the error %v, want one with %q", line, err, want)
		}
	}
}
