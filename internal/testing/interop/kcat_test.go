//go:build interop

package interop

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/testing/testbinary"
)

const (
	// records is how many are written with each codec.
	records = 1200
	// run is how many of them one kcat writes: its headers are those of its
	// command line.
	run = 400
	// kcat is its name for drivers/install.
	kcat = "kcat-1.7.1"
)

// cluster is three brokers with a kcat at their door.
type cluster struct {
	*testing.T
	brokers string
	connect []string // the arguments by which kcat finds them
	admin   *kadm.Client
}

func start(t *testing.T) *cluster {
	t.Helper()
	install(t, kcat)
	t.Parallel()
	s := newStage(t, localcluster.Config{Binary: testbinary.Build(t), Ports: freePorts(t, 3)})
	return &cluster{t, s.brokers, []string{"-b", s.brokers}, s.admin}
}

// topic makes a topic of one partition, so that the order of all records is known.
func (c *cluster) topic(name string) {
	c.Helper()
	none, never := "none", "never" // the broker leaves batches as they are
	resp, err := c.admin.CreateTopic(c.Context(), 1, 3, map[string]*string{"millrace.compression": &none, "millrace.fetch.inflate": &never}, name)
	if err != nil || resp.Err != nil {
		c.Fatal(name, err, resp.Err)
	}
}

// run runs kcat and returns what it printed.
func (c *cluster) run(input string, args ...string) string {
	c.Helper()
	out, err := c.try(input, args...)
	check(c.T, err)
	return out
}

// try is run for a kcat that may fail.
func (c *cluster) try(input string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(c.Context(), patience)
	defer cancel()
	command := exec.CommandContext(ctx, filepath.Join(installed, kcat, "usr/bin/kcat"), slices.Concat(c.connect, []string{"-q"}, args)...)
	command.Env = append(os.Environ(), "LD_LIBRARY_PATH="+filepath.Join(installed, kcat, "libraries"))
	var out, errs bytes.Buffer
	command.Stdin, command.Stdout, command.Stderr = strings.NewReader(input), &out, &errs
	if err := command.Run(); err != nil {
		return "", fmt.Errorf("kcat %s: %w\n%s", strings.Join(args, " "), err, errs.String())
	}
	return out.String(), nil
}

// everything is kcat's format of a record with all it has; lengths of -1 tell null
// from empty.
const everything = `%o|%K|%k|%S|%s|%h\n`

// line is a record as kcat prints it in that format. A topic of plain records has
// dense offsets from 0.
func line(offset int, r *kgo.Record) string {
	length := func(b []byte) int {
		if b == nil {
			return -1
		}
		return len(b)
	}
	var headers []string
	for _, h := range r.Headers {
		headers = append(headers, h.Key+"="+string(h.Value))
	}
	return fmt.Sprintf("%d|%d|%s|%d|%s|%s\n", offset, length(r.Key), r.Key, length(r.Value), r.Value, strings.Join(headers, ","))
}

// consumed reads a topic from its start with franz-go and tells the codecs of the
// batches that it got.
func (c *cluster) consumed(topic string, count int) (lines []string, kinds map[uint8]bool) {
	c.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(c.brokers, ",")...),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	if err != nil {
		c.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(c.Context(), patience)
	defer cancel()
	kinds = map[uint8]bool{}
	for len(lines) < count {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			c.Fatalf("%s: %v after %d records", topic, err, len(lines))
		}
		fetches.EachRecord(func(r *kgo.Record) {
			kinds[r.Attrs.CompressionType()] = true
			lines = append(lines, line(int(r.Offset), r))
		})
	}
	return lines, kinds
}

func (c *cluster) same(what, want, got string) {
	c.Helper()
	if diff := cmp.Diff(strings.Split(want, "\n"), strings.Split(got, "\n")); diff != "" {
		c.Errorf("%s (-want +got):\n%.4000s", what, diff)
	}
}

// TestKcatProduces writes with kcat and reads with kcat and franz-go: every record
// once, in order, with its key and headers, and in the codec it was sent in.
func TestKcatProduces(t *testing.T) {
	c := start(t)
	for _, row := range codecs {
		t.Run(row.name, func(t *testing.T) {
			c := &cluster{t, c.brokers, c.connect, c.admin}
			topic := "kcat-" + row.name
			c.topic(topic)
			var want strings.Builder
			for first := 0; first < records; first += run {
				var input strings.Builder
				headers := []kgo.RecordHeader{{Key: "run", Value: []byte(strconv.Itoa(first))}, {Key: "run", Value: []byte("again")}, {Key: "empty", Value: []byte{}}}
				for i := first; i < first+run; i++ {
					key := fmt.Sprintf("key-%d", i%37)
					value := fmt.Sprintf("%06d übermäßig %s", i, strings.Repeat("long and compressible ", i%40))
					fmt.Fprintf(&input, "%s\t%s\n", key, value)
					want.WriteString(line(i, &kgo.Record{Key: []byte(key), Value: []byte(value), Headers: headers}))
				}
				args := []string{"-P", "-t", topic, "-p", "0", "-K", `\t`, "-z", row.name, "-X", "enable.idempotence=true"}
				for _, h := range headers {
					args = append(args, "-H", h.Key+"="+string(h.Value))
				}
				c.run(input.String(), args...)
			}
			c.same("kcat", want.String(), c.run("", "-C", "-t", topic, "-p", "0", "-o", "beginning", "-e", "-f", everything))
			lines, kinds := c.consumed(topic, records)
			c.same("franz-go", want.String(), strings.Join(lines, ""))
			if !kinds[row.kind] {
				t.Errorf("batches came in codecs %v, want %d", kinds, row.kind)
			}
		})
	}
}

// TestKcatConsumesWhatFranzGoProduced: nulls, empty values and all headers arrive.
func TestKcatConsumesWhatFranzGoProduced(t *testing.T) {
	c := start(t)
	for _, row := range codecs {
		t.Run(row.name, func(t *testing.T) {
			c := &cluster{t, c.brokers, c.connect, c.admin}
			topic := "kgo-" + row.name
			c.topic(topic)
			client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(c.brokers, ",")...), kgo.ProducerBatchCompression(row.codec),
				kgo.RecordPartitioner(kgo.ManualPartitioner()))
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			var want strings.Builder
			var batch []*kgo.Record
			for i := range records {
				r := &kgo.Record{Topic: topic, Value: fmt.Appendf(nil, "%06d %s", i, strings.Repeat("abc", i%100))}
				if i%3 > 0 {
					r.Key = fmt.Appendf(nil, "key-%d", i%11)
				}
				switch i % 10 {
				case 8:
					r.Value = nil
				case 9:
					r.Value = []byte{}
				}
				for j := range i % 4 {
					r.Headers = append(r.Headers, kgo.RecordHeader{Key: fmt.Sprintf("h%d", j), Value: fmt.Appendf(nil, "%d", i)})
				}
				batch = append(batch, r)
				want.WriteString(line(i, r))
			}
			if err := client.ProduceSync(t.Context(), batch...).FirstErr(); err != nil {
				t.Fatal(err)
			}
			c.same("kcat", want.String(), c.run("", "-C", "-t", topic, "-p", "0", "-o", "beginning", "-e", "-f", everything))
		})
	}
}

// TestKcatGroupResumes: a member that comes back goes on where its group is, also
// when the first one stopped in the middle of what it had fetched.
func TestKcatGroupResumes(t *testing.T) {
	c := start(t)
	const topic, group, stop = "group", "readers", 400
	c.topic(topic)
	var input, want strings.Builder
	for i := range records {
		fmt.Fprintf(&input, "%06d\n", i)
		fmt.Fprintf(&want, "%d|%06d\n", i, i)
	}
	c.run(input.String(), "-P", "-t", topic, "-p", "0")
	member := []string{"-X", "auto.offset.reset=earliest", "-f", `%o|%s\n`, "-G", group, topic}
	first := c.run("", append([]string{"-c", strconv.Itoa(stop)}, member...)...)
	if got := c.committed(group, topic); got != stop {
		t.Errorf("the group stands at %d after %d records", got, stop)
	}
	rest := c.run("", append([]string{"-e"}, member...)...)
	c.same("both together", want.String(), first+rest)
	if n := strings.Count(first, "\n"); n != stop {
		t.Errorf("the first member read %d records, want %d", n, stop)
	}
	if got := c.committed(group, topic); got != records {
		t.Errorf("the group stands at %d after all", got)
	}
	// Nothing new: a third member reads nothing again.
	c.run("one more\n", "-P", "-t", topic, "-p", "0")
	c.same("the third", fmt.Sprintf("%d|one more\n", records), c.run("", append([]string{"-e"}, member...)...))
}

// committed is the position of a group in the topic's partition, -1 without one.
func (c *cluster) committed(group, topic string) int64 {
	c.Helper()
	offsets, err := c.admin.FetchOffsets(c.Context(), group)
	if err != nil {
		c.Fatal(err)
	}
	at, ok := offsets.Lookup(topic, 0)
	if !ok {
		return -1
	}
	return at.At
}
