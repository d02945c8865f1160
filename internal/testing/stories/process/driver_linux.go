package process

import (
	"bufio"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"

	"github.com/millrace/millrace/internal/testing/stories/stage"
)

// A driver is a process that runs all clients of one library. It reads commands, one to a line:
//
//	NAME start ROLE BOOTSTRAP TOPIC PARTITION GROUP [USER PASSWORD CA-FILE]
//	NAME send VALUE MILLISECONDS
//	NAME stop
//
// It answers each send with one of the first three of these lines, and prints the others at any time:
//
//	NAME acknowledged PARTITION OFFSET
//	NAME refused ERROR
//	NAME failed ERROR
//	NAME consumed PARTITION OFFSET xHEXADECIMAL
//	NAME error ERROR
//
// It exits when its input ends. Its standard error has the library's log.
type driver struct {
	command *exec.Cmd
	input   io.Writer
	// ended is closed when the process's output has ended.
	ended chan struct{}

	mu      sync.Mutex
	clients map[string]*drivenClient
}

// A drivenClient is where a driver's lines about one client go.
type drivenClient struct {
	reporter stage.Reporter
	// outcomes gets the answer to each send. A client has one send under way at most.
	outcomes chan event
}

// The kinds of events, as a driver prints them.
const (
	acknowledged = "acknowledged"
	refused      = "refused"
	failed       = "failed"
	consumed     = "consumed"
	otherError   = "error"
)

// An event is one line of a driver's output.
type event struct {
	client, kind string

	partition int
	offset    int64
	value     string
	err       error
}

func parseEvent(line string) (event, error) {
	words := strings.SplitN(line, " ", 3)
	if len(words) < 3 {
		return event{}, errors.New("it has fewer than three words")
	}

	e := event{client: words[0], kind: words[1]}
	details := words[2]

	switch e.kind {
	case refused, failed, otherError:
		e.err = errors.New(details)
		return e, nil

	case acknowledged:
		_, err := fmt.Sscan(details, &e.partition, &e.offset)
		return e, err

	case consumed:
		var digits string
		_, err := fmt.Sscan(details, &e.partition, &e.offset, &digits)
		if err != nil {
			return event{}, err
		}

		value, err := hex.DecodeString(strings.TrimPrefix(digits, "x"))
		e.value = string(value)
		return e, err

	default:
		return event{}, fmt.Errorf("%q is no kind of event", e.kind)
	}
}

// startDriver starts a process, with its standard error in a file.
func startDriver(line []string, logFile string) (*driver, error) {
	log, err := os.Create(logFile)
	if err != nil {
		return nil, err
	}
	defer log.Close()

	command := exec.Command(line[0], line[1:]...)
	command.Stderr = log
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}

	input, err := command.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, err := command.StdoutPipe()
	if err != nil {
		return nil, err
	}

	err = command.Start()
	if err != nil {
		return nil, err
	}

	d := &driver{command: command, input: input, ended: make(chan struct{}), clients: map[string]*drivenClient{}}
	go d.read(output)
	return d, nil
}

// read passes each line on to its client, until the process ends.
func (d *driver) read(output io.Reader) {
	defer close(d.ended)

	lines := bufio.NewScanner(output)
	for lines.Scan() {
		e, err := parseEvent(lines.Text())
		if err != nil {
			d.failAll(fmt.Errorf("its driver has printed %q: %w", lines.Text(), err))
			continue
		}
		d.deliver(e)
	}

	d.failAll(errors.Join(errors.New("its driver has exited"), lines.Err()))
}

// deliver holds the lock while it reports, so that a client that was removed reports nothing more.
func (d *driver) deliver(e event) {
	d.mu.Lock()
	defer d.mu.Unlock()

	client, running := d.clients[e.client]
	if !running {
		return
	}

	switch e.kind {
	case consumed:
		client.reporter.Consumed(e.partition, e.offset, e.value)
	case otherError:
		client.reporter.Failed(e.err)
	default:
		client.outcomes <- e
	}
}

func (d *driver) failAll(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()

	for _, client := range d.clients {
		client.reporter.Failed(err)
	}
}

// add starts a client, and returns the channel for the outcomes of its sends.
func (d *driver) add(c stage.Client, caFile string, reporter stage.Reporter) (<-chan event, error) {
	client := &drivenClient{reporter: reporter, outcomes: make(chan event, 1)}

	d.mu.Lock()
	d.clients[c.Name] = client
	d.mu.Unlock()

	// Only a consumer's group is given. Other clients that need one use their own name.
	group := c.Group
	if group == "" {
		group = c.Name
	}

	words := []any{c.Name, "start", c.Role, strings.Join(c.Bootstrap, ","), c.Topic, c.Partition, group}
	if c.Login.TLS != nil {
		words = append(words, c.Login.User, c.Login.Password, caFile)
	}
	return client.outcomes, d.tell(words...)
}

// remove stops a client.
func (d *driver) remove(name string) {
	d.mu.Lock()
	delete(d.clients, name)
	d.mu.Unlock()

	_ = d.tell(name, "stop") // If the driver has exited, so has the client.
}

// tell sends a command. A pipe does not mix short lines that are written at the same time.
func (d *driver) tell(words ...any) error {
	_, err := fmt.Fprintln(d.input, words...)
	return err
}

// close ends the process.
func (d *driver) close() {
	_ = d.command.Process.Kill() // It may have exited.
	<-d.ended
	_ = d.command.Wait()
}
