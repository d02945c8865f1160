//go:build interop

package interop

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/testing/testbinary"
)

const librdkafkaName = "librdkafka"

func init() { programNames = append(programNames, librdkafkaName) }

// TestLibrdkafka has the cases in which a broker must allow for the ways of that library.
func TestLibrdkafka(t *testing.T) {
	pattern, err := regexp.Compile(*only)
	check(t, err)
	if !pattern.MatchString(librdkafkaName) {
		return
	}

	c := clients[slices.IndexFunc(clients, func(c client) bool { return c.name == "confluent-kafka-2.16.2" })]
	install(t, c.name)
	s := newStage(t, localcluster.Config{Binary: testbinary.Build(t), Ports: freePorts(t, 3)})
	t.Run("features", func(t *testing.T) { findsItsFeatures(t, s) })
	t.Run("reset", func(t *testing.T) { resetsAtFirstTry(t, s, c) })
	t.Run("offsets", func(t *testing.T) { sendsOffsetsAfterKill(t, s, c) })
}

// findsItsFeatures: the library turns features on by the ranges of versions that a broker lists. It must
// find all of today's, and not those that need the old formats of records.
func findsItsFeatures(t *testing.T, s *stage) {
	install(t, kcat)
	command := exec.CommandContext(t.Context(), filepath.Join(installed, kcat, "usr/bin/kcat"), "-b", s.brokers, "-L", "-m", "60", "-d", "feature")
	command.Env = append(os.Environ(), "LD_LIBRARY_PATH="+filepath.Join(installed, kcat, "libraries"))
	out, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	var disabled []string
	for _, match := range regexp.MustCompile(`Disabling feature (\w+)`).FindAllSubmatch(out, -1) {
		disabled = append(disabled, string(match[1]))
	}
	slices.Sort(disabled)
	disabled = slices.Compact(disabled)

	// Both stand for Fetch 1 and 2. Later versions bring the same by MsgVer2.
	if want := []string{"MsgVer1", "ThrottleTime"}; !slices.Equal(disabled, want) {
		t.Errorf("it has turned off %v, want %v:\n%s", disabled, want, out)
	}
}

// resetsAtFirstTry: an admin client takes back offsets that came on a newer connection than its own.
func resetsAtFirstTry(t *testing.T, s *stage, c client) {
	name := s.create(t, "reset")
	all := s.write(t, name, plain, corpus(0, wave))
	admin := c.start(t, "reset", s.brokers, name, name)
	reset := func(offset int) {
		t.Helper()
		_, err := fmt.Fprintln(admin.input, offset)
		check(t, err)
		s.committed(t, name, name, all[:offset*partitions])
	}
	reset(1)

	var end kadm.Offsets
	for p, at := range ends(all) {
		end.AddOffset(name, int32(p), at, -1)
	}
	consumer := kadm.NewClient(s.witness(t))
	defer consumer.Close()
	check(t, consumer.CommitAllOffsets(t.Context(), name, end))

	reset(2)
	admin.finish(t)
}

// producerLostBroker matches what a producer logs just as it refreshes its list of brokers.
var producerLostBroker = regexp.MustCompile(`rdkafka#producer.*Disconnected`)

// sendsOffsetsAfterKill: the coordinator of a copier's group dies while the copier is idle, so that it
// has dropped that broker by the time of its next transaction. Its other coordinator lives on.
func sendsOffsetsAfterKill(t *testing.T, s *stage, c client) {
	from := s.create(t, "offsets")
	to := s.create(t, from+".copy")
	group := s.atVictim(t, from, s.admin.FindGroupCoordinators)
	s.atVictim(t, to, s.admin.FindGroupCoordinators)
	copier := c.start(t, "copy", s.brokers, from, group+","+s.transactionalIDElsewhere(t))

	all := s.write(t, from, plain, corpus(0, wave))
	s.committed(t, group, from, all)
	s.readCommitted(t, to)

	check(t, s.nodes.Kill(victim))
	eventually(t, func() error {
		if !producerLostBroker.MatchString(copier.said()) {
			return errors.New("the copier's producer has not missed the broker")
		}
		return nil
	})

	all = append(all, s.write(t, from, plain, corpus(wave, wave))...)
	eventually(t, func() error { return judge(all, s.readCommitted(t, to), placed, timed) })
	s.committed(t, group, from, all)
	copier.finish(t)
}

// transactionalIDElsewhere finds a transactional id that the victim does not coordinate.
func (s *stage) transactionalIDElsewhere(t *testing.T) (id string) {
	t.Helper()
	eventually(t, func() error {
		for _, found := range s.admin.FindTxnCoordinators(t.Context(), "a", "b", "c", "d", "e", "f") {
			if found.Err == nil && found.NodeID != victim {
				id = found.Name
				return nil
			}
		}
		return errors.New("no other broker coordinates transactions")
	})
	return id
}
