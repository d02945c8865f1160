package pipelining

import "testing"

func TestCountsSurviveARestart(t *testing.T) {
	const firstProcess, secondProcess = 100, 101
	c := &Counter{requests: map[series]int64{}}

	c.record(firstProcess, metric+`{peer="2"} 5`)
	c.record(firstProcess, "# TYPE "+metric+" counter\n"+metric+`{peer="2"} 7`+"\n"+metric+`{peer="3"} 1e+06`+"\n")
	c.record(secondProcess, metric+`{peer="2"} 1`+"\n"+`millrace_replication_pipeline_limit_bytes{peer="2"} 4096`+"\n")

	if got := c.To(2); got != 8 {
		t.Errorf("%d requests to broker 2, want 7 of the first process and 1 of the second", got)
	}
	if got := c.Total(); got != 1_000_008 {
		t.Errorf("%d requests in all, want a million more", got)
	}
}
