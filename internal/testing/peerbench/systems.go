package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/testing/kafkajars"
)

const natsVersion = "2.15.2"

type kind int

const (
	millrace kind = iota
	kafka
	jetStream
)

// A system is a broker program with its settings.
type system struct {
	name, title, settings string
	kind                  kind
	syncs                 bool // before it acknowledges
	slowSync              bool
	path                  string // of the program, or of the directory with Kafka's jars
	version               string
}

var knownSystems = []system{
	{name: "millrace", title: "Millrace", settings: "defaults", syncs: true},
	{name: "millrace-replicated", title: "Millrace, no sync", settings: "`millrace.durability=replicated`"},
	{name: "millrace-slow-sync", title: "Millrace, slow disk", settings: "strace adds 2 ms to each sync", syncs: true, slowSync: true},
	{name: "kafka", title: "Kafka", settings: "1 GiB heap, `min.insync.replicas=2`", kind: kafka},
	{name: "kafka-sync", title: "Kafka, syncing", settings: "1 GiB heap, `min.insync.replicas=2`, `log.flush.interval.messages=1`", kind: kafka, syncs: true},
	{name: "jetstream", title: "JetStream", settings: "a stream for each partition", kind: jetStream},
	{name: "jetstream-sync", title: "JetStream, syncing", settings: "a stream for each partition, `sync_interval: always`", kind: jetStream, syncs: true},
}

var otherBinary = regexp.MustCompile(`^(\w[\w .-]*)=(.+)$`)

func chooseSystems(names []string, binary string) (chosen []system, err error) {
	for _, name := range names {
		var sys system
		if m := otherBinary.FindStringSubmatch(name); m != nil {
			sys = system{name: m[1], title: m[1], settings: "defaults", syncs: true, path: m[2]}
		} else if i := slices.IndexFunc(knownSystems, func(s system) bool { return s.name == name }); i >= 0 {
			sys = knownSystems[i]
			sys.path = binary
		} else {
			return nil, fmt.Errorf("-systems: there is no %q; -h lists them", name)
		}
		if slices.ContainsFunc(chosen, func(s system) bool { return s.name == sys.name }) {
			return nil, fmt.Errorf("-systems: %q is named twice", sys.name)
		}
		chosen = append(chosen, sys)
	}
	return chosen, nil
}

// install sets the path and the version. It keeps Kafka and JetStream in the user's cache, and
// copies Millrace to dir, so that a build during the run does not change what is measured.
func (s *system) install(ctx context.Context, dir string) error {
	switch s.kind {
	case kafka:
		java, err := output(exec.CommandContext(ctx, "java", "--version"))
		if err != nil {
			return fmt.Errorf("%w; install Java 25", err)
		}
		s.version = kafkajars.Version + " on " + firstLine(java)
		s.path, err = kafkajars.Install(ctx)
		return err
	case jetStream:
		cache, err := os.UserCacheDir()
		if err != nil {
			return err
		}
		s.version, s.path = natsVersion, filepath.Join(cache, "millrace", "nats-"+natsVersion, "nats-server")
		if _, err := os.Stat(s.path); err == nil {
			return nil
		}
		log.Print("building ", s.path)
		cmd := exec.CommandContext(ctx, "go", "install", "github.com/nats-io/nats-server/v2@v"+natsVersion)
		cmd.Env = append(os.Environ(), "GOBIN="+filepath.Dir(s.path))
		_, err = output(cmd)
		return err
	}
	program, err := os.ReadFile(s.path)
	if err != nil {
		return err
	}
	s.path = filepath.Join(dir, s.name+".bin")
	if err := os.WriteFile(s.path, program, 0o755); err != nil {
		return err
	}
	version, err := output(exec.CommandContext(ctx, s.path, "version"))
	s.version = fmt.Sprintf("%s, SHA-256 %.4x", strings.TrimPrefix(firstLine(version), "millrace "), sha256.Sum256(program))
	return err
}

// output runs a command and returns its standard output. An error quotes all that it printed.
func output(cmd *exec.Cmd) (string, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", filepath.Base(cmd.Args[0]), err, strings.TrimSpace(string(out)+stderr.String()))
	}
	return string(out), nil
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}
