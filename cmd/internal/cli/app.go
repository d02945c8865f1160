package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/term"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/credentials"
)

// Environment is all that a command gets from outside.
type Environment struct {
	// Context ends the command like SIGTERM does.
	Context context.Context
	// In, Out and Err are the standard streams.
	In       io.Reader
	Out, Err io.Writer
	// Terminal is true when In is a terminal, so that somebody can answer.
	Terminal bool
	// ErrTerminal is true when Err is a terminal.
	ErrTerminal bool
	// OutTerminal is true when Out is a terminal.
	OutTerminal bool
	// Columns is the width of that terminal, or 0.
	Columns int
	// Environ are the environment variables, as from os.Environ.
	Environ []string
	// Now is the wall clock.
	Now func() time.Time
	// Notify asks for signals to be sent to the channel, as signal.Notify does.
	Notify func(chan<- os.Signal, ...os.Signal)
	// ReadPassword reads a line from the terminal without showing it. It is nil without a terminal.
	ReadPassword func(context.Context) (string, error)

	// inherited are the credentials of the command that runs this one.
	inherited credentialSource
}

// System is the process's own environment.
func System() Environment {
	columns, _, _ := term.GetSize(int(os.Stdout.Fd()))
	return Environment{
		Context: context.Background(),
		In:      os.Stdin, Out: os.Stdout, Err: os.Stderr,
		Terminal:    term.IsTerminal(int(os.Stdin.Fd())),
		ErrTerminal: term.IsTerminal(int(os.Stderr.Fd())),
		OutTerminal: term.IsTerminal(int(os.Stdout.Fd())),
		Columns:     max(columns, 0),
		Environ:     os.Environ(),
		Now:         time.Now,
		Notify:      signal.Notify,

		ReadPassword: passwordReader(),
	}
}

// app is one run of the command line: the environment and the global flags.
type app struct {
	Environment
	brokers []string
	format  string
	timeout time.Duration
	config  string

	bootstrap   []string // --bootstrap-server, which prepare copies to brokers
	profileName string   // --profile
	profile     string   // the profile that brokers came from, if any

	login       loginFlags
	loggedIn    credentialSource // set before a command runs
	mayComplete bool             // an argument may ask for completions
	completing  bool             // the shell waits, so nothing may ask or block

	version string // of this program
	newRoot func(*app) *cobra.Command

	settings *settings     // what the environment and the file say; set before a command runs
	command  string        // the path of the command that runs, for hints
	args     []string      // its arguments
	left     time.Duration // of timeout, less what the command has waited for the cluster
	openWait time.Duration // timeout if somebody has set it; 0 leaves it to the SDK

	signals, pipes chan os.Signal           // runLine reads the first, and nobody the second
	parting        *atomic.Pointer[parting] // holds nil if a second signal ends the command without a word
}

// parting is how a command ends if a second signal gives up on it.
type parting struct {
	code int
	say  func()
}

// partingWithin bounds the wait for standard error, which may be what hangs.
const partingWithin = time.Second

// giveUp returns the exit code after a second signal.
func (a *app) giveUp() int {
	p := a.parting.Load()
	if p == nil {
		return exitInterrupted
	}
	said := make(chan struct{})
	go func() {
		defer close(said)
		p.say()
	}()
	select {
	case <-said:
	case <-time.After(partingWithin):
	}
	return p.code
}

// outliveTerminal keeps a hangup and a closed pipe from killing the process for the rest of the
// run. SIGHUP then cancels the command's context, and a write to the pipe fails.
func (a *app) outliveTerminal() {
	if a.Notify == nil {
		return
	}
	a.Notify(a.pipes, syscall.SIGPIPE)
	if !signal.Ignored(syscall.SIGHUP) { // as under nohup
		a.Notify(a.signals, syscall.SIGHUP)
	}
}

// errInterrupted is the cause of the context when SIGINT came.
var errInterrupted = errors.New("interrupted")

// errTerminated is the cause of the context when SIGTERM came.
var errTerminated = errors.New("terminated")

// echoWithin is less than anybody needs to type Ctrl-C again. A signal that follows the first so
// soon is the same one: timeout(1) signals its child and then the child's group.
const echoWithin = 50 * time.Millisecond

// Main runs one command line, without the program's name, and gives its exit code.
func Main(args []string, env Environment) int { return runLine(args, env, newRootCmd) }

// runLine runs a command line with the commands of newRoot, and gives its exit code. The first SIGINT
// or SIGTERM cancels the command's context, the second gives up on it at once.
func runLine(args []string, env Environment, newRoot func(*app) *cobra.Command) int {
	a := &app{parting: new(atomic.Pointer[parting]), Environment: env, command: "millrace", newRoot: newRoot}
	a.mayComplete = slices.Contains(args, cobra.ShellCompRequestCmd) || slices.Contains(args, cobra.ShellCompNoDescRequestCmd)
	a.Err = escapingWriter{env.Err}
	ctx, cancel := context.WithCancelCause(env.Context)
	defer cancel(nil)
	a.signals, a.pipes = make(chan os.Signal, 2), make(chan os.Signal, 1)
	if env.Notify != nil {
		env.Notify(a.signals, os.Interrupt, syscall.SIGTERM)
		defer signal.Stop(a.signals)
		defer signal.Stop(a.pipes)
	}
	result := make(chan int, 1)
	go func() {
		root := newRoot(a)
		root.SetArgs(args)
		help := &checkedWriter{Writer: a.Out} // cobra drops the errors of what it prints
		root.SetOut(help)
		err := root.ExecuteContext(ctx)
		if help.err != nil {
			err = outputFailed(help.err)
		}
		if a.settings == nil { // it did not come to reading the flags
			a.format = formatAsked(args, env.Environ)
		}
		result <- a.report(ctx, err)
	}()
	var first time.Time
	for {
		select {
		case code := <-result:
			return code
		case s := <-a.signals:
			if s == syscall.SIGHUP { // never a second signal: the kernel and the shell each send one
				cancel(errHangup)
				continue
			}
			if time.Since(first) < echoWithin {
				continue
			}
			if !first.IsZero() {
				return a.giveUp() // the process ends with whatever hangs
			}
			first = time.Now()
			cause := errTerminated
			if s == os.Interrupt {
				cause = errInterrupted
			}
			cancel(cause)
		}
	}
}

// runOther runs another command line with this command's credentials, but without its input and
// its environment variables.
func (a *app) runOther(ctx context.Context, args []string, out, errOut io.Writer) {
	runLine(args, Environment{Context: ctx, In: strings.NewReader(""), Out: out, Err: errOut, Now: a.Now, inherited: a.credentials}, a.newRoot)
}

// formatAsked finds --format on a command line that could not be parsed, so that
// a script gets this error, too, in the form it can read.
func formatAsked(args, environ []string) string {
	for i, arg := range args {
		if value, ok := strings.CutPrefix(arg, "--format="); ok {
			return value
		}
		if arg == "--format" && i+1 < len(args) {
			return args[i+1]
		}
	}
	for _, v := range environ {
		if value, ok := strings.CutPrefix(v, envPrefix+"FORMAT="); ok {
			return value
		}
	}
	return "text"
}

const defaultTimeout = 10 * time.Second

const rootExample = `  millrace server   # a complete single node
  millrace topic create orders -p 6
  echo hello | millrace produce orders
  millrace consume orders -e`

func newRootCmd(a *app) *cobra.Command {
	root := &cobra.Command{
		Use:     "millrace",
		Short:   "An append-only, distributed event log that speaks the Kafka protocol",
		Example: rootExample,
		Version: Version(),
		Args:    cobra.ArbitraryArgs,
		RunE:    runGroup,
	}
	topics := newTopicCmd(a)
	topics.AddCommand(newProduceCmd(a), newConsumeCmd(a), newTopicRedriveCmd(a))
	root.AddCommand(
		newDevCmd(a), newServerCmd(a),
		topics, newProduceCmd(a), newConsumeCmd(a), newGroupCmd(a), newTxnCmd(a),
		newTopCmd(a), newClusterCmd(a), newDoctorCmd(a), newBenchCmd(a), newDebugCmd(a), newGenerateCmd(a),
		newSecurityCmd(a), newUserCmd(a), newACLCmd(a),
		newProfileCmd(a), newCompletionCmd(a), newVersionCmd(a),
	)
	a.attach(root)
	return root
}

// attach gives the root command, once it has all its commands, the global flags, the settings, the
// help and the completions.
func (a *app) attach(root *cobra.Command) {
	a.version = root.Version
	root.SilenceUsage, root.SilenceErrors = true, true
	root.PersistentPreRunE = func(cmd *cobra.Command, args []string) error {
		if cmd.Name() == cobra.ShellCompRequestCmd {
			a.completing = true
			prepareCompletion(cmd.Root())
			return nil
		}
		if err := a.prepare(cmd); err != nil {
			return err
		}
		a.args = args
		a.askAhead(cmd)
		return nil
	}
	root.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveNoFileComp)
	root.SetIn(a.In)
	root.SetOut(a.Out)
	root.SetErr(a.Err)
	root.SetFlagErrorFunc(flagError)
	root.SetVersionTemplate(a.versionLine() + "\n")
	flags := root.PersistentFlags()
	flags.StringSliceVarP(&a.brokers, "brokers", "b", []string{"127.0.0.1:9092"}, "addresses of some brokers, separated by commas")
	flags.StringSliceVar(&a.bootstrap, "bootstrap-server", nil, "the same as --brokers")
	flags.StringVarP(&a.profileName, "profile", "P", "", "connect as this profile says")
	flags.StringVar(&a.format, "format", "text", "output: text, json or yaml")
	flags.DurationVar(&a.timeout, "timeout", defaultTimeout, "how long to wait for the cluster")
	flags.StringVar(&a.config, "config", "", "YAML file with a key for each flag")
	a.login.add(a, root)
	root.SetHelpFunc(a.writeHelp)
	for _, c := range allCommands(root) {
		c.DisableFlagsInUseLine = true
		c.Flags().VisitAll(readDecimal)
		if a.mayComplete {
			a.defaultCompletions(c)
		}
	}
	a.completeFlag(root, "format", oneOf("text", "json", "yaml"))
	a.completeFlag(root, "config", completeFiles)
	a.completeFlag(root, "profile", a.completeProfiles)
}

// prepare fills in what the command line left out and checks the global flags.
func (a *app) prepare(cmd *cobra.Command) error {
	a.command = cmd.CommandPath()
	s, err := a.loadSettings(cmd)
	if err != nil {
		return err
	}
	a.settings = s
	if !slices.Contains([]string{"text", "json", "yaml"}, a.format) {
		asked := a.format
		a.format = "text"
		return usagef("--format %q is not one of text, json and yaml", asked).withHint(nearest(asked, []string{"text", "json", "yaml"}))
	}
	if a.timeout <= 0 {
		return usagef("--timeout must be more than 0")
	}
	a.left = a.timeout
	if a.timeout != defaultTimeout || cmd.Root().PersistentFlags().Changed("timeout") {
		a.openWait = a.timeout
	}
	return a.prepareLogin(cmd)
}

// runGroup is for commands that only hold others: it shows their help, or says
// that there is no such command.
func runGroup(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return cmd.Help()
	}
	var names []string
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() {
			names = append(names, c.Name())
		}
	}
	e := usagef("unknown command %q for %q", args[0], cmd.CommandPath())
	if near := nearest(args[0], names); near != "" {
		return e.withHint(near)
	}
	return e.withHint("see: " + cmd.CommandPath() + " --help")
}

// flagError makes errors of flags usage errors, with the flag that was meant.
func flagError(cmd *cobra.Command, err error) error {
	e := usagef("%s", plain(err))
	if hinted := foreignFlag(err, loginHints); hinted != nil {
		return hinted
	}
	unknown, ok := strings.CutPrefix(err.Error(), "unknown flag: --")
	if !ok {
		return e.withHint("see: " + cmd.CommandPath() + " --help")
	}
	near := nearest(unknown, flagNames(cmd))
	if near == "" {
		return e.withHint("see: " + cmd.CommandPath() + " --help")
	}
	return e.withHint(strings.Replace(near, `"`, `"--`, 1))
}

// conversion is what package strconv says of itself in the errors of numbers.
var conversion = regexp.MustCompile(`strconv\.\w+: parsing "[^"]*": `)

// plain is the text of an error about a flag's value without the names of Go.
func plain(err error) string {
	text := conversion.ReplaceAllString(err.Error(), "")
	if text != err.Error() {
		text = strings.Replace(text, "invalid syntax", "not a number", 1)
	}
	return text
}

// exactly wraps the check for a number of arguments.
func exactly(n int, what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) != n {
			return usagef("%s takes %s, got %s", cmd.CommandPath(), what, count(len(args), "argument")).
				withHint("usage: " + cmd.UseLine())
		}
		return nil
	}
}

func atMostOne(what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		return exactly(min(len(args), 1), what)(cmd, args)
	}
}

func atLeastOne(what string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return usagef("%s needs %s", cmd.CommandPath(), what).withHint("usage: " + cmd.UseLine())
		}
		return nil
	}
}

// limit gives a context for what is waited for now, within what is left of --timeout:
// there is one for the whole command. The time in which somebody reads a question
// does not count.
func (a *app) limit(ctx context.Context) (context.Context, func()) {
	begin := time.Now()
	limited, cancel := context.WithTimeout(ctx, a.left)
	return limited, func() {
		cancel()
		a.left -= time.Since(begin)
	}
}

// open connects.
func (a *app) open(ctx context.Context, options ...client.Option) (*client.Client, error) {
	own, err := a.credentials()
	if err != nil {
		return nil, err
	}
	return a.openAs(ctx, own, options...)
}

func (a *app) openAs(ctx context.Context, as credentials.Credentials, options ...client.Option) (*client.Client, error) {
	quiet := client.WithLogger(slog.New(slog.DiscardHandler)) // the commands word their own notes
	options = slices.Concat([]client.Option{client.WithClientID("millrace-cli"), client.WithOpenTimeout(a.openWait), quiet}, as.Options(), options)
	c, err := client.Open(ctx, a.brokers, options...)
	if err != nil && !errors.Is(err, client.ErrUnreachable) && ctx.Err() == nil && !isTyped(err) {
		return nil, usagef("%s", strings.ReplaceAll(strings.TrimPrefix(err.Error(), "client options: "), "\n", "; "))
	}
	return c, err
}

// isTyped reports whether the error came from a cluster, not from bad options.
func isTyped(err error) bool {
	var answered *client.KafkaError
	return errors.As(err, &answered)
}

// request runs f with a client and the time that is left of --timeout.
func (a *app) request(ctx context.Context, f func(context.Context, *client.Client) error, options ...client.Option) error {
	limited, done := a.limit(ctx)
	defer done()
	c, err := a.open(limited, append(options, client.WithKgo(kgo.RetryBackoffFn(questionPause)))...)
	if err != nil {
		return err
	}
	defer c.Close()
	return f(limited, c)
}

// questionPause is the wait before a question is asked again, after so many failures. A cluster
// without a majority goes on naming its dead brokers, and with one of three left the client may
// choose a dead one five times in a row: its own pauses, from 250 ms on, then take eight seconds.
func questionPause(failures int) time.Duration {
	const first, doublings = 10 * time.Millisecond, 8
	return first << min(max(failures-1, 0), doublings)
}

// confirm asks whether to do what was just shown. Without a terminal nobody can
// answer, so -y is needed.
func (a *app) confirm(yes bool, question string) error {
	if yes {
		return nil
	}
	where := ""
	if a.profile != "" { // nothing on the command line may tell which cluster it is
		where = fmt.Sprintf(" (profile %s)", a.profile)
	}
	if !a.Terminal {
		return usagef("this needs a confirmation%s and standard input is not a terminal", where).withHint("add -y to do it, --dry-run to only see it")
	}
	fmt.Fprintf(a.Err, "%s [y/N] ", escape(question+where))
	var answer string
	fmt.Fscanln(a.In, &answer)
	if answer = strings.ToLower(answer); answer == "y" || answer == "yes" {
		return nil
	}
	return errDeclined
}

// errDeclined is returned when the answer was no.
var errDeclined = errors.New("not confirmed, nothing was changed")

func allCommands(c *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{c}
	for _, sub := range c.Commands() {
		all = append(all, allCommands(sub)...)
	}
	return all
}
