package docsession

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/docpage"
)

const (
	// patience bounds the wait for a terminal.
	patience = 90 * time.Second
	// longPatience bounds a command, which may compile a program.
	longPatience = 5 * time.Minute
)

// The first broker's addresses, as the page has them.
const pageKafka, pageHTTP = "127.0.0.1:9092", "127.0.0.1:9644"

// pageReceiver is the port of the webhooks' receiver, or of the catalog, as the page has it in a URL
// and in Python.
var pageReceiver = regexp.MustCompile(`(127\.0\.0\.1(:|", ))(8000|8181)\b`)

// firstBroker is the row of the table of millrace dev that has the real ones.
var firstBroker = regexp.MustCompile(`(?m)^ *1 +(\S+) +http://(\S+)\n`)

// Reader has what a page's reader has: an empty directory, millrace on the PATH, and terminals.
type Reader struct {
	dir       string
	driver    string
	env       []string
	terminals map[string]*terminal

	kafka, http string // the first broker's real addresses; empty until the page has started it
	receiver    string // the real port of the webhooks' receiver
}

// terminal is a command that keeps running.
type terminal struct {
	command *exec.Cmd
	output  string // a file
	shown   string // all that the page has shown of it so far

	ended chan struct{}
	err   error // valid once ended
}

// Options say what a reader's machine has.
type Options struct {
	// Path has the directories that come first on the PATH. One of them has millrace.
	Path []string
	// Env has further variables, as NAME=VALUE.
	Env []string
	// Driver, if set, is a program that runs each command, which it gets as its arguments.
	Driver string
}

// NewReader returns a reader whose terminals close when the test ends.
func NewReader(t *testing.T, options Options) *Reader {
	t.Helper()
	path := slices.Concat(options.Path, []string{os.Getenv("PATH")})

	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "MILLRACE_") })
	env = append(env,
		"PATH="+strings.Join(path, string(os.PathListSeparator)),
		"TMPDIR="+t.TempDir(), // for the data of millrace dev
		"TZ=UTC",
		"MILLRACE_TIMEOUT="+patience.String()) // a busy machine must not fail the page

	return &Reader{
		dir:       t.TempDir(),
		driver:    cmp.Or(options.Driver, "env"),
		env:       append(env, options.Env...),
		terminals: map[string]*terminal{},
		receiver:  freeReceiverPort(t),
	}
}

func freeReceiverPort(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer listener.Close()

	_, port, err := net.SplitHostPort(listener.Addr().String())
	check(t, err)
	return port
}

// toReal puts the real addresses in place of the page's.
func (r *Reader) toReal(t *testing.T, text string) string {
	t.Helper()
	replaced := strings.NewReplacer(pageKafka, r.kafka, pageHTTP, r.http).Replace(text)
	if r.kafka == "" && replaced != text {
		t.Fatalf("the page uses an address before it has started the cluster:\n%s", text)
	}
	return pageReceiver.ReplaceAllString(replaced, "${1}"+r.receiver)
}

// toPage puts the page's addresses in place of the cluster's.
func (r *Reader) toPage(text string) string {
	if r.kafka == "" {
		return text
	}
	return strings.NewReplacer(r.kafka, pageKafka, r.http, pageHTTP).Replace(text)
}

// Save writes a file into the reader's directory.
func (r *Reader) Save(t *testing.T, name, text string) {
	t.Helper()
	check(t, os.WriteFile(filepath.Join(r.dir, name), []byte(r.toReal(t, text)), 0o644))
}

// appendTo adds a text to the end of a file in the reader's directory.
func (r *Reader) appendTo(t *testing.T, name, text string) {
	t.Helper()
	before, err := os.ReadFile(filepath.Join(r.dir, name))
	check(t, err)
	r.Save(t, name, string(before)+"\n"+text)
}

// shell prepares a line of the shell in the reader's directory.
func (r *Reader) shell(ctx context.Context, t *testing.T, line string) *exec.Cmd {
	t.Helper()
	command := exec.CommandContext(ctx, r.driver, "sh", "-c", r.toReal(t, line))
	command.Dir = r.dir
	command.Env = r.env
	command.WaitDelay = time.Second
	return command
}

// Run runs a line that has to succeed, and returns its standard output and error.
func (r *Reader) Run(t *testing.T, where, line string) string {
	t.Helper()
	if r.kafka == "" {
		// A millrace command would go to the default port, and so to a broker that is not the test's.
		t.Fatalf("%s: the page has a command before it has started the cluster", where)
	}

	ctx, cancel := context.WithTimeout(t.Context(), longPatience)
	defer cancel()
	out, err := r.shell(ctx, t, line).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %s: %v\n%s", where, line, err, out)
	}
	return r.toPage(string(out))
}

// Open starts a command in a new terminal, until the test ends at the latest. The cluster gets free
// ports.
func (r *Reader) Open(t *testing.T, name, line string) {
	t.Helper()
	startsCluster := line == "millrace dev" || strings.HasPrefix(line, "millrace dev ")
	if startsCluster {
		line += " --port 0"
	}

	output, err := os.Create(filepath.Join(t.TempDir(), "output"))
	check(t, err)
	defer output.Close()
	command := r.shell(t.Context(), t, "exec "+line)
	command.Stdout, command.Stderr = output, output
	check(t, command.Start())

	term := &terminal{command: command, output: output.Name(), ended: make(chan struct{})}
	r.terminals[name] = term
	go func() {
		defer close(term.ended)
		term.err = command.Wait()
	}()
	t.Cleanup(func() { <-term.ended })

	if startsCluster {
		r.learnAddresses(t, term)
	}
}

// learnAddresses waits until millrace dev has printed its addresses, and points later commands there.
func (r *Reader) learnAddresses(t *testing.T, dev *terminal) {
	t.Helper()
	eventually(t, func() error {
		printed := dev.printed(t)
		row := firstBroker.FindStringSubmatch(printed)
		if row == nil {
			return fmt.Errorf("millrace dev has printed no address:\n%s", printed)
		}
		r.kafka, r.http = row[1], row[2]
		return nil
	})
	r.env = append(r.env, "MILLRACE_BROKERS="+r.kafka)
}

// Await waits until a terminal has printed these lines as its next ones.
func (r *Reader) Await(t *testing.T, where, name, lines string) {
	t.Helper()
	term := r.terminals[name]
	if term == nil {
		t.Fatalf("%s: no terminal %q is open", where, name)
	}

	term.shown += lines + "\n"
	eventually(t, func() error {
		got := r.toPage(term.printed(t))
		if !docpage.Matches(term.shown, got) {
			return fmt.Errorf("%s: the terminal %q should have:\n%s\nit has:\n%s", where, name, term.shown, got)
		}
		return nil
	})
}

// Interrupt presses Ctrl-C in a terminal, whose command must then exit with a given code.
func (r *Reader) Interrupt(t *testing.T, name string, wantCode int) {
	t.Helper()
	term := r.terminals[name]
	check(t, term.command.Process.Signal(os.Interrupt))

	select {
	case <-term.ended:
	case <-time.After(patience):
		t.Fatalf("the terminal %q does not end at Ctrl-C", name)
	}
	if state := term.command.ProcessState; state.ExitCode() != wantCode {
		t.Errorf("the terminal %q ended at Ctrl-C with %v, want %d", name, state, wantCode)
	}
}

// printed returns the output so far of a command that must still be running.
func (term *terminal) printed(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(term.output)
	check(t, err)

	select {
	case <-term.ended:
		t.Fatalf("%s ended by itself: %v\n%s", term.command, term.err, text)
	default:
	}
	return string(text)
}

// eventually repeats try until it succeeds, and ends the test if that takes too long.
func eventually(t *testing.T, try func() error) {
	t.Helper()
	limit := time.Now().Add(patience)
	for err := try(); err != nil; err = try() {
		if time.Now().After(limit) {
			t.Fatalf("after %v: %v", patience, err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
