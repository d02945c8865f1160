package stage

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/testing/stories/story"
)

// A Role is what a client does.
type Role string

// The roles of clients.
const (
	// Producer sends a record to its partition, waits for the outcome, pauses, and sends the next.
	Producer Role = "producer"
	// Transactor does the same with a transaction around each record. Its name is its transactional
	// id. After an error that its library calls fatal it starts anew, as an application would.
	Transactor Role = "transactor"
	// Reader reads its partition from the start, without a group.
	Reader Role = "reader"
	// Consumer reads its whole topic in a group, from the start unless the group has offsets.
	Consumer Role = "consumer"
	// Service has several callers that share one client. They write to all partitions, with deadlines
	// of all lengths and without, and report each [Call].
	Service Role = "service"
	// Worker is a Consumer that handles the records of different keys side by side. It is slower than
	// a Service, so it has a backlog. It reports each [Handling].
	Worker Role = "worker"
)

// Pause is how long a producer or transactor waits between an outcome and its next record.
const Pause = 2 * time.Second

// Client is how a client is started. All else is as its library's defaults have it.
type Client struct {
	// Name is unique in a run.
	Name    string
	Library story.Library
	Role    Role
	// Bootstrap are the Kafka addresses that it is given.
	Bootstrap []string
	// Login is filled in by a stage whose brokers require one.
	Login localcluster.Login

	Topic     string
	Partition int
	Group     string

	// Partitions is how many the topic has, and Seed decides what a Service draws.
	Partitions int
	Seed       int
}

// Value returns the value of the client's nth record. A client never sends the same n again, though
// its library may retry.
func (c Client) Value(n int) string { return fmt.Sprintf("%s:%d", c.Name, n) }

// Running is a client that has been started.
type Running struct {
	// Timeout is the longest that the library, with its defaults, waits for a silent broker or a silent
	// member of its group before it tries something else.
	Timeout time.Duration
	// Idempotent is set if the library's retries must not write a record twice.
	Idempotent bool
	// Grace is how long after its deadline a Service's call may return.
	Grace time.Duration
	// Flood has a Service send so many bytes to a partition, twice over. It does not wait.
	Flood func(partition int, bytes int64)
	// Stop ends the client, and waits until it reports nothing more.
	Stop func()
}

// A Reporter is told what one client sees, at once. Its methods may be called concurrently.
type Reporter interface {
	// Acknowledged reports a record that was written, or whose transaction was committed.
	Acknowledged(partition int, offset int64, value string)
	// Consumed reports a record that was read. The first 64 bytes of its value are enough.
	Consumed(partition int, offset int64, value string)
	// Refused reports a record that the library has given up for an error that it does not retry.
	Refused(value string, err error)
	// Failed reports any other error that the application gets, such as a time-out or an abort.
	Failed(err error)

	// Called reports a call that is about to be made, and Returned its outcome. A Service reports its
	// records in no other way.
	Called(Call)
	Returned(Call, Outcome)
	// Handled reports a call of a Worker's handler that has just returned.
	Handled(Handling)
}
