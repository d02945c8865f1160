package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/bench/benchreport"
	"github.com/millrace/millrace/cmd/internal/cli/app"
)

func TestBenchRunAndCompare(t *testing.T) {
	dir := t.TempDir()
	report, saved := filepath.Join(dir, "report.html"), filepath.Join(dir, "saved.json")
	text := must(t, "", "bench", "run", "one-at-a-time", "many-consumers", "--scale", "0.001", "--no-warmup", "-c", "retention.ms=1h",
		"--label", "mine", "--report", report, "--format", "json", "--timeout", "50s")
	var out benchreport.Runs
	if err := json.Unmarshal([]byte(text), &out); err != nil || len(out.Runs) != 2 {
		t.Fatalf("%v\n%s", err, text)
	}
	one, many := out.Runs[0], out.Runs[1]
	if one.Load != "one-at-a-time" || one.Records != 3 || one.Written.Corpus != "orders" || !strings.HasPrefix(one.Setup.Software, "Millrace") ||
		!strings.HasSuffix(one.Command, " -r 1 -c 'retention.ms=3600000'") || len(one.Timeline) == 0 {
		t.Errorf("%+v", one)
	}
	if many.Records != 20 || many.Bytes != 20<<10 || many.Latencies["end_to_end"].Count != 200 || many.Latencies["acknowledge"].Count != 20 {
		t.Errorf("ten consumers of 20 records: %+v", many.Result)
	}
	noBenchTopics(t)

	check(t, os.WriteFile(saved, []byte(text), 0o600))
	table := must(t, strings.ReplaceAll(text, `"mine"`, `"theirs"`), "bench", "compare", saved, "-", "--report", report)
	page, err := os.ReadFile(report)
	check(t, err)
	if strings.Count(table, " mine\n") != 2 || strings.Count(table, " theirs\n") != 2 || !strings.Contains(string(page), "theirs") {
		t.Errorf("%s\n%s", table, page)
	}
	if o := run(t, "", "bench", "compare", report); o.code != app.ExitError || !strings.Contains(o.err, "line 1 is no JSON") {
		t.Errorf("exit code %d: %s", o.code, o.err)
	}
	for _, path := range []string{saved, dir, filepath.Join(dir, "missing", "report.html")} {
		for _, command := range []string{"run", "produce"} {
			if o := run(t, "", "bench", command, "--report", path); o.code != app.ExitError || !strings.HasPrefix(o.err, "error: --report: ") {
				t.Errorf("%s to %s: exit code %d: %s", command, path, o.code, o.err)
			}
		}
	}
	if kept, err := os.ReadFile(saved); string(kept) != text {
		t.Errorf("the saved results were overwritten (%v)", err)
	}
}

func TestBenchRoundRobin(t *testing.T) {
	benched(t, 6, "produce scattered -n 6 --partitioner round-robin --in-flight 2")
	defer must(t, "", "topic", "delete", "scattered", "-y")
	if got := must(t, "", "consume", "scattered", "-e", "--partition", "1", "--timeout", "50s"); strings.Count(got, "\n") != 3 {
		t.Errorf("one of two partitions has:\n%s", got)
	}
}
