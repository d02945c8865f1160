package idle

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/timeutil"
)

// cost is what one broker costs while nothing happens.
type cost struct {
	processor  float64 // seconds of processor time a second, 1 is a whole core
	calls      float64 // reads and writes a second, sockets included
	sleeps     float64 // voluntary context switches a second
	memory     int64   // resident, in bytes
	files      int     // open descriptors
	goroutines int
}

// counters are what /proc says of a process since its start.
type counters struct {
	at     time.Time
	ticks  int64 // of processor time, hundredths of a second
	calls  int64
	sleeps int64
}

// watch measures all brokers for a while, at the same time.
func watch(ctx context.Context, c *localcluster.Cluster, d time.Duration) ([]cost, error) {
	before := make([]counters, c.Nodes())
	for i := range before {
		var err error
		if before[i], err = read(c.Pid(i + 1)); err != nil {
			return nil, err
		}
	}
	if !timeutil.Sleep(ctx, d) {
		return nil, ctx.Err()
	}
	costs := make([]cost, c.Nodes())
	for i, b := range before { // all of /proc first, since counting goroutines costs CPU time
		after, err := read(c.Pid(i + 1))
		if err != nil {
			return nil, err
		}
		seconds := after.at.Sub(b.at).Seconds()
		costs[i] = cost{processor: float64(after.ticks-b.ticks) / 100 / seconds,
			calls: float64(after.calls-b.calls) / seconds, sleeps: float64(after.sleeps-b.sleeps) / seconds}
	}
	for i := range costs {
		if err := costs[i].count(ctx, c.Pid(i+1), c.HTTPAddr(i+1)); err != nil {
			return nil, err
		}
	}
	return costs, nil
}

// spent returns the average CPU time of a broker since its start.
func spent(c *localcluster.Cluster) (time.Duration, error) {
	ticks := int64(0)
	for i := range c.Nodes() {
		now, err := read(c.Pid(i + 1))
		if err != nil {
			return 0, err
		}
		ticks += now.ticks
	}
	return time.Duration(ticks) * 10 * time.Millisecond / time.Duration(c.Nodes()), nil
}

// read reads the counters of a process.
func read(pid int) (counters, error) {
	c := counters{at: time.Now()}
	stat, err := os.ReadFile(proc(pid, "stat"))
	if err != nil {
		return c, fmt.Errorf("measure (this needs Linux): %w", err)
	}
	// Fields are counted from after the name, which may hold spaces: user and system time are the
	// 14th and 15th of proc(5).
	fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	if len(fields) < 13 {
		return c, fmt.Errorf("measure: %s has %d fields", proc(pid, "stat"), len(fields))
	}
	user, err1 := strconv.ParseInt(fields[11], 10, 64)
	system, err2 := strconv.ParseInt(fields[12], 10, 64)
	reads, err3 := value(proc(pid, "io"), "syscr")
	writes, err4 := value(proc(pid, "io"), "syscw")
	c.ticks, c.calls = user+system, reads+writes
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return c, fmt.Errorf("measure: %w", err)
	}
	threads, err := filepath.Glob(proc(pid, "task/*/status"))
	for _, thread := range threads {
		// otherwise the thread has exited
		if n, err := value(thread, "voluntary_ctxt_switches"); err == nil {
			c.sleeps += n
		}
	}
	return c, err
}

// count fills in the values that are sampled once.
func (c *cost) count(ctx context.Context, pid int, address string) error {
	kilobytes, err := value(proc(pid, "status"), "VmRSS")
	if err != nil {
		return fmt.Errorf("measure memory: %w", err)
	}
	files, err := os.ReadDir(proc(pid, "fd"))
	if err != nil {
		return fmt.Errorf("count open files: %w", err)
	}
	c.memory, c.files = kilobytes<<10, len(files)
	body, err := get(ctx, "http://"+address+"/debug/pprof/goroutine?debug=1")
	if err != nil {
		return fmt.Errorf("count goroutines: %w", err)
	}
	if _, err := fmt.Sscanf(string(body), "goroutine profile: total %d", &c.goroutines); err != nil {
		return fmt.Errorf("count goroutines: %w", err)
	}
	return nil
}

func proc(pid int, name string) string { return filepath.Join("/proc", strconv.Itoa(pid), name) }

// value returns the number after a name in a file of "name: number" lines.
func value(file, name string) (int64, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		if rest, found := strings.CutPrefix(line, name+":"); found {
			return strconv.ParseInt(strings.Fields(rest)[0], 10, 64)
		}
	}
	return 0, fmt.Errorf("%s has no %s", file, name)
}

// print writes the table.
func print(out io.Writer, costs []cost) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "broker\t% of a core\treads+writes/s\tsleeps/s\tmemory MB\topen files\tgoroutines\t")
	for i, c := range costs {
		fmt.Fprintf(w, "%d\t%.1f\t%.0f\t%.0f\t%.0f\t%d\t%d\t\n", i+1, 100*c.processor, c.calls, c.sleeps, float64(c.memory)/(1<<20), c.files, c.goroutines)
	}
	return w.Flush()
}
