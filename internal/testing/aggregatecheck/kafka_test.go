//go:build differential

package aggregatecheck

import (
	"context"
	"fmt"
	"runtime"
	"testing"

	"github.com/millrace/millrace/internal/testing/kafkajars"
	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/testing/testbinary"
)

// kafkaSettings suit one broker, and put back the defaults of Kafka that kafkajars changes and a client can notice.
const kafkaSettings = `offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.abort.timed.out.transaction.cleanup.interval.ms=10000
controller.quorum.append.linger.ms=25
broker.session.timeout.ms=9000
`

// kafka is one broker of Apache Kafka.
type kafka struct {
	dir   string
	ports localcluster.Ports
	kill  func()
}

func (k *kafka) start(t *testing.T) {
	kill, err := kafkajars.Start(context.Background(), k.dir, k.ports.Kafka, k.ports.RPC, kafkaSettings, "--ignore-formatted")
	check(t, err)

	k.kill = kill
	t.Cleanup(kill)
}

func TestAggregatesOnKafka(t *testing.T) {
	binary := testbinary.Build(t)

	ports, err := localcluster.FreePorts(1)
	check(t, err)
	defer runtime.KeepAlive(ports)

	broker := &kafka{dir: t.TempDir(), ports: ports[0]}
	broker.start(t)

	s := newSite(t, binary, newRandom(t, 0), []string{fmt.Sprint("127.0.0.1:", broker.ports.Kafka)})
	s.createSource()
	producers := s.startLoad()

	first := s.startInstance()
	for range 10 {
		s.letRun()
	}
	s.stop(first)
	s.checkNeverReloaded(first)

	s.note("the connector starts again, with a standby")
	s.startInstance()
	s.startInstance()
	s.letRun()

	s.killWorker()
	s.freezeWorker()

	producers.finish()
	s.compare()

	producers = s.startLoad()
	s.eventually("the connector begins a transaction", s.awaitTransaction)
	broker.kill()
	s.note("Kafka is killed")

	broker.start(t)
	s.letRun()

	// After its restart, Kafka completes such a transaction without a marker in the table.
	s.eventually("the connector's commit is decided", s.awaitDecidedCommit)
	broker.kill()
	s.note("Kafka is killed before it has written a commit's markers")

	broker.start(t)
	s.letRun()

	producers.finish()
	s.compare()
}

// awaitDecidedCommit returns as soon as the coordinator has logged a commit of the connector, and has yet to complete it.
func (s *site) awaitDecidedCommit(ctx context.Context) error {
	for ctx.Err() == nil {
		if described, err := s.describeTransaction(ctx); err == nil && described.State == "PrepareCommit" {
			return nil
		}
	}
	return ctx.Err()
}

// checkNeverReloaded fails if an instance that has met no fault has had to load its table again. It would do so,
// and still count correctly, if Kafka's markers gave its rows other offsets than it expects.
func (s *site) checkNeverReloaded(instance *process) {
	if instance.hasReloaded() {
		s.t.Fatal("the instance has loaded its table again without a fault")
	}
}
