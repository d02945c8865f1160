package main

import (
	"cmp"
	"context"
	"embed"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/testing/kafkajars"
)

const consumersHelp = `  consumers        These run only when named. They read 500,000 records at their defaults (not JetStream).
           backlog-java       Java's consumer; needs a JDK and Maven
           backlog-confluent  confluent-kafka; needs Python with pip
`

// The modes in which another library reads what the step before has produced.
const (
	javaConsume      = "java"
	confluentConsume = "confluent-kafka"
)

const confluentVersion = "2.16.2"

//go:embed consumers
var consumerSources embed.FS

// consumersSuite returns the loads of other libraries. Memory needs no warm-up.
func consumersSuite() suite {
	const records = 500_000
	write := step{Mode: produce, Records: records, DefaultLimits: true}
	return suite{name: "consumers", loads: []load{
		newLoad("backlog-java", write, step{Mode: javaConsume, Records: records}),
		newLoad("backlog-confluent", write, step{Mode: confluentConsume, Records: records}),
	}}
}

func consumersTable() table {
	return table{
		"How much memory do other libraries take for a backlog?",
		"Peaks in MiB. Java's live heap is what a full collection leaves, sampled every 2,500 records.\n" +
			"Its process has the serial collector, and a heap that may grow from 16 MiB to 1 GiB.",
		[]row{
			{"Java " + kafkajars.Version + ": live heap / process", "backlog-java", javaConsume, "live_heap_peak_mb client_rss_peak_mb"},
			{"confluent-kafka " + confluentVersion + ": process", "backlog-confluent", confluentConsume, "client_rss_peak_mb"},
		},
	}
}

// installConsumers puts the libraries that the chosen loads need under dir.
func (r *runner) installConsumers(ctx context.Context, dir string) error {
	err := os.CopyFS(dir, consumerSources)
	if err != nil {
		return err
	}
	dir = filepath.Join(dir, "consumers")

	installers := map[string]func(context.Context, string) ([]string, error){javaConsume: installJava, confluentConsume: installConfluent}
	r.consumers = map[string][]string{}
	for mode, install := range installers {
		if !r.hasMode(mode) {
			continue
		}

		r.consumers[mode], err = install(ctx, dir)
		if err != nil {
			return fmt.Errorf("install the %s consumer: %w", mode, err)
		}
	}
	return nil
}

// hasMode reports whether a chosen load has a step of a mode.
func (r *runner) hasMode(mode string) bool {
	for _, s := range r.suites {
		for _, l := range s.loads {
			if slices.ContainsFunc(l.steps, func(s step) bool { return s.Mode == mode }) {
				return true
			}
		}
	}
	return false
}

// installJava compiles the Java consumer against the client among Kafka's jars, and returns its command.
func installJava(ctx context.Context, dir string) ([]string, error) {
	jars, err := kafkajars.Install(ctx)
	if err != nil {
		return nil, err
	}
	classPath := dir + string(os.PathListSeparator) + filepath.Join(jars, "*")

	_, err = output(exec.CommandContext(ctx, "javac", "-proc:none", "-cp", classPath, filepath.Join(dir, "Backlog.java")))
	if err != nil {
		return nil, fmt.Errorf("%w; install a JDK 17 or later", err)
	}

	// By default the serial collector leaves some garbage in place, which would count as live.
	return []string{"java", "-XX:+UseSerialGC", "-XX:MarkSweepDeadRatio=0", "-Xms16m", "-Xmx1g", "-cp", classPath, "Backlog"}, nil
}

// installConfluent puts confluent-kafka beside its consumer, and returns the consumer's command.
func installConfluent(ctx context.Context, dir string) ([]string, error) {
	pip := exec.CommandContext(ctx, "python3", "-m", "pip", "install", "-q", "--disable-pip-version-check", "--no-deps",
		"--target", dir, "confluent-kafka=="+confluentVersion, "typing-extensions==4.16.0")
	_, err := output(pip)
	if err != nil {
		return nil, fmt.Errorf("%w; install Python 3.14 or later, with pip", err)
	}

	// The flag hides the machine's own packages.
	return []string{"python3", "-S", filepath.Join(dir, "backlog.py")}, nil
}

// runConsumer makes a step with another library's consumer, and fails unless that has read the whole topic.
func (r *runner) runConsumer(ctx context.Context, s step) (figures, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, s.Timeout, fmt.Errorf("not done in %v", s.Timeout))
	defer cancel()

	words := slices.Concat(r.consumers[s.Mode], []string{strings.Join(s.Addrs, ","), s.Topic, fmt.Sprint(s.Records)})
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.SysProcAttr = clientAttributes
	out, err := output(cmd)
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}

	var f figures
	err = json.Unmarshal([]byte(out), &f)
	if err != nil {
		return nil, fmt.Errorf("the consumer printed %q: %w", out, err)
	}
	if f["records"] != float64(s.Records) || f["bytes"] < float64(s.Records)*float64(s.Size) {
		return nil, fmt.Errorf("the consumer read %.0f records with %.0f bytes, and not %d of %d bytes each", f["records"], f["bytes"], s.Records, s.Size)
	}
	return f, nil
}
