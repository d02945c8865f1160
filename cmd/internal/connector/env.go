package connector

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
	"github.com/millrace/millrace/internal/ops/schemaclient"
)

// maxTextBytes bounds an error or a warning, and with that a report.
const maxTextBytes = 1000

// maxWrittenTopics bounds the topics that a report names, since it is written every few seconds.
const maxWrittenTopics = 500

// Cluster says how to reach the cluster.
type Cluster struct {
	// Open connects with further options, and with the command's login as its files have it then.
	Open func(ctx context.Context, options ...client.Option) (*client.Client, error)
	// Registry returns the schema registry, which a Millrace cluster serves through a client.
	Registry func(*client.Client) schemaclient.Client
	// Lacks returns the denial of a permission to the command's user, such as `Read on topic "orders"`.
	Lacks func(code *kerr.Error, permission string) *client.KafkaError
}

// Env is what a connector has from the runner, and where it sets its status. It outlives the connector's
// attempts, and is safe for concurrent use. It shows texts as they are given, so a type keeps secrets and
// URLs out of them, and passes on no error of a library that may quote one.
type Env struct {
	// Name is the connector's, and Group its consumer group.
	Name, Group string
	// Log names the connector in each line. Changes of state and warnings are logged for it.
	Log *slog.Logger

	declared Declared
	topics   connectorstatus.Topics
	cluster  Cluster
	counters map[string]*atomic.Int64
	changed  func() // is called after a change that should be reported at once, and does not block

	// candidate is the member of the connector's group since the last election.
	candidate atomic.Pointer[client.Candidate]

	mu          sync.Mutex
	state       connectorstatus.State
	enteredAt   time.Time
	active      bool
	positionIn  string
	activity    string
	views       connectorstatus.Views
	erased      connectorstatus.Erased
	lagSeconds  *float64
	gauges      map[string]int64 // those that are known
	lastError   string
	lastErrorAt time.Time
	warnings    map[string]string // by subject
	notes       map[string]string // by subject
	advice      []string
	details     []Detail

	// hasWorked says that the connector has once been running or taking a snapshot.
	hasWorked bool
	// errorIsOfStart says that lastError is only what the connector has waited for before that.
	errorIsOfStart bool
}

// NewEnv returns the environment of a connector that is starting.
func NewEnv(d Declared, cluster Cluster, log *slog.Logger) *Env {
	e := &Env{
		Name:      d.Name,
		Group:     connectorstatus.Group(d.Name),
		Log:       log.With("connector", d.Name),
		declared:  d,
		cluster:   cluster,
		counters:  map[string]*atomic.Int64{},
		changed:   func() {},
		state:     connectorstatus.Starting,
		enteredAt: time.Now(),
		gauges:    map[string]int64{},
		notes:     map[string]string{},
		warnings:  map[string]string{},
	}

	if user, ok := d.Connector.(TopicUser); ok {
		e.topics = user.Topics()
		e.topics.Writes = e.topics.Writes[:min(len(e.topics.Writes), maxWrittenTopics)]
	}

	for _, counter := range d.Type.Counters {
		e.counters[counter.Name] = new(atomic.Int64)
	}
	return e
}

// Connect returns a new client that logs to Log. The caller closes it.
func (e *Env) Connect(ctx context.Context, options ...client.Option) (*client.Client, error) {
	own := []client.Option{client.WithClientID(e.Group), client.WithLogger(e.Log)}
	return e.cluster.Open(ctx, append(own, options...)...)
}

// Registry returns the schema registry that goes with a client.
func (e *Env) Registry(c *client.Client) schemaclient.Client { return e.cluster.Registry(c) }

// Counter returns one of the type's counters.
func (e *Env) Counter(name string) *atomic.Int64 { return e.counters[name] }

// Running says that the connector works, or has nothing to do.
func (e *Env) Running() {
	if e.enter(connectorstatus.Running) {
		e.Log.Info("the connector is running")
	}
}

// Snapshotting says that the connector works, and has not yet copied all that its source held before.
func (e *Env) Snapshotting() {
	if e.enter(connectorstatus.Snapshotting) {
		e.Log.Info("the connector is taking a snapshot")
	}
}

// Retrying says that the connector waits for the other side, until it calls Running. To say that again
// with the same cause changes nothing; [Env.NoteError] tells of an error that has happened again.
func (e *Env) Retrying(cause error) {
	if e.isAlready(connectorstatus.Retrying, cause) {
		return
	}

	e.NoteError(cause)
	if e.enter(connectorstatus.Retrying) {
		e.Log.Warn("the connector is retrying", "err", cause)
	}
}

// NoteError sets the last error, and leaves the state as it is.
func (e *Env) NoteError(err error) {
	text := shown(err.Error())

	e.mu.Lock()
	defer e.mu.Unlock()
	e.lastError = text
	e.lastErrorAt = time.Now()
	e.errorIsOfStart = false
}

// SetLag sets the age of the oldest work that waits. It is negative if that is not known.
func (e *Env) SetLag(lag time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()

	e.lagSeconds = nil
	if lag >= 0 {
		e.lagSeconds = new(seconds(lag))
	}
}

// SetGauge sets one of the type's gauges. The value is negative if it is not known. It stays after a failure,
// when a slot retains the most.
func (e *Env) SetGauge(name string, value int64) {
	e.mu.Lock()
	defer e.mu.Unlock()

	if value < 0 {
		delete(e.gauges, name)
		return
	}
	e.gauges[name] = value
}

// SetActivity says what this copy does now, such as "copies public.orders", until the attempt ends.
func (e *Env) SetActivity(text string) {
	text = shown(text)

	e.mu.Lock()
	defer e.mu.Unlock()
	e.activity = text
}

// SetViews sets the queries that give the connector's result.
func (e *Env) SetViews(views connectorstatus.Views) {
	e.mu.Lock()
	isNew := e.views != views
	e.views = views
	e.mu.Unlock()

	if isNew {
		e.changed()
	}
}

// SetErased says how far the connector has come with erasures. It stays in the last report of a copy that stops.
func (e *Env) SetErased(erased connectorstatus.Erased) {
	erased.Obstacle = shown(erased.Obstacle)

	e.mu.Lock()
	isNew := e.erased != erased
	e.erased = erased
	e.mu.Unlock()

	if isNew {
		e.changed()
	}
}

// NotePosition says that the connector has stored a position in a source, which the type names as it likes.
// The reports keep that until the connector is deleted, and so outlive offsets that expire.
func (e *Env) NotePosition(source string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.positionIn = source
}

// PositionIn returns the last source that this copy or an earlier one has given to [Env.NotePosition], or "".
// If the connector has no position there, it has lost it.
func (e *Env) PositionIn() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.positionIn
}

// inheritPosition takes over what other copies know of a position.
func (e *Env) inheritPosition(connectors []connectorstatus.Connector) {
	e.mu.Lock()
	defer e.mu.Unlock()

	found := named(e.Name, connectors)
	if e.positionIn == "" {
		e.positionIn = found.PositionIn
	}

	// A copy that has stood by since the location was changed knows only the earlier one.
	location := e.declared.Location()
	isThere := func(r connectorstatus.Report) bool { return r.PositionIn == location }
	if location != "" && slices.ContainsFunc(slices.Concat(found.Copies, found.Dead), isThere) {
		e.positionIn = location
	}
}

// Warn says that something is lost or wrong, which fires an alert. There are few subjects, and the text of
// each stays until it is cleared.
func (e *Env) Warn(subject, text string) { e.tell(e.warnings, slog.LevelWarn, subject, text) }

// Note is Warn for news that needs nobody, and fires no alert.
func (e *Env) Note(subject, text string) { e.tell(e.notes, slog.LevelInfo, subject, text) }

// tell replaces what is said about a subject, and logs a change.
func (e *Env) tell(texts map[string]string, level slog.Level, subject, text string) {
	text = shown(text)

	e.mu.Lock()
	isNew := texts[subject] != text
	isNewSubject := texts[subject] == ""
	delete(e.warnings, subject)
	delete(e.notes, subject)
	texts[subject] = text
	e.mu.Unlock()

	if isNew {
		e.Log.Log(context.Background(), level, text)
	}
	if isNewSubject {
		e.changed()
	}
}

// ClearWarning removes the warning or the note about a subject, if there is one.
func (e *Env) ClearWarning(subject string) {
	e.mu.Lock()
	defer e.mu.Unlock()

	if e.warnings[subject] != "" || e.notes[subject] != "" {
		e.changed()
	}
	delete(e.warnings, subject)
	delete(e.notes, subject)
}

// Advise gives a recommendation, of which there are few. A check shows it, and a run logs it once. Unlike a
// warning it is in no report, so its statements are never cut, and it fires no alert.
func (e *Env) Advise(text string) {
	e.mu.Lock()
	isNew := !slices.Contains(e.advice, text)
	if isNew {
		e.advice = append(e.advice, text)
	}
	e.mu.Unlock()

	if isNew {
		e.Log.Info("advice: " + text)
	}
}

// Advice returns what [Env.Advise] was given, in that order.
func (e *Env) Advice() []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clone(e.advice)
}

// Show gives lines for a check to print, in place of earlier ones with that title. A run does not log them.
func (e *Env) Show(title string, lines []string) {
	detail := Detail{Title: shown(title), Lines: make([]string, len(lines))}
	for i, line := range lines {
		detail.Lines[i] = shown(line)
	}

	e.mu.Lock()
	defer e.mu.Unlock()
	e.details = slices.DeleteFunc(e.details, func(d Detail) bool { return d.Title == detail.Title })
	e.details = append(e.details, detail)
}

// Details returns what [Env.Show] was given.
func (e *Env) Details() []Detail {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clone(e.details)
}

// Report returns the connector's status. It does not name the copy.
func (e *Env) Report() connectorstatus.Report {
	e.mu.Lock()
	defer e.mu.Unlock()

	report := connectorstatus.Report{
		Connector:       e.Name,
		Type:            e.declared.Type.Name,
		Definition:      e.declared.definition(),
		Active:          e.active,
		PositionIn:      e.positionIn,
		State:           e.state,
		StateAgeSeconds: seconds(time.Since(e.enteredAt)),
		Activity:        e.activity,
		Views:           e.views,
		Erased:          e.erased,
		LagSeconds:      e.lagSeconds,
		Gauges:          maps.Clone(e.gauges),
		LastError:       e.lastError,
		Warnings:        slices.Sorted(maps.Values(e.warnings)),
		Notes:           slices.Sorted(maps.Values(e.notes)),
		Figures:         e.declared.Type.Figures,
		Resource:        e.declared.Resource().Resource,
		Topics:          e.topics,
		Counters:        map[string]int64{},
	}
	if e.lastError != "" {
		report.LastErrorAgeSeconds = seconds(time.Since(e.lastErrorAt))
	}
	for name, counter := range e.counters {
		report.Counters[name] = counter.Load()
	}
	return report
}

// fail ends an attempt. A failure that repeats is logged once.
func (e *Env) fail(cause error) {
	isRepeat := e.isAlready(connectorstatus.Failed, cause)

	e.NoteError(cause)
	e.endAttempt()
	e.enter(connectorstatus.Failed)

	if !isRepeat {
		e.Log.Error("the connector has failed, and will try again", "err", cause)
	}
}

// retry ends an attempt that has met a transient problem.
func (e *Env) retry(cause error) {
	e.endAttempt()
	e.Retrying(cause)

	e.mu.Lock()
	defer e.mu.Unlock()
	e.errorIsOfStart = !e.hasWorked
}

// stop ends the last attempt.
func (e *Env) stop() {
	e.clearGauges()
	e.endAttempt()
	e.enter(connectorstatus.Stopped)
}

// clearGauges makes all gauges unknown, so that those of the copy that works count.
func (e *Env) clearGauges() {
	e.mu.Lock()
	defer e.mu.Unlock()
	clear(e.gauges)
}

// endAttempt forgets what only a running attempt keeps up to date.
func (e *Env) endAttempt() {
	e.mu.Lock()
	defer e.mu.Unlock()

	e.active = false
	e.activity = ""
	e.lagSeconds = nil
}

func (e *Env) activate() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.active = true
}

// isAlready reports whether the connector is in a state, and has cause as its last error.
func (e *Env) isAlready(state connectorstatus.State, cause error) bool {
	text := shown(cause.Error())

	e.mu.Lock()
	defer e.mu.Unlock()
	return e.state == state && e.lastError == text
}

// enter sets the state, and reports whether that is a change. Stopped is final.
func (e *Env) enter(state connectorstatus.State) (isChange bool) {
	e.mu.Lock()
	defer e.mu.Unlock()

	if e.state == state || e.state == connectorstatus.Stopped {
		return false
	}
	e.state = state
	e.enteredAt = time.Now()

	isWorking := state == connectorstatus.Running || state == connectorstatus.Snapshotting
	e.hasWorked = e.hasWorked || isWorking
	if isWorking && e.errorIsOfStart {
		// Connectors that start together wait for each other's topics, and that is no fault.
		e.lastError = ""
	}

	e.changed()
	return true
}

// shown returns a text on one line, and short enough for a report.
func shown(text string) string {
	text = strings.ReplaceAll(text, "\n", "; ")
	if len(text) > maxTextBytes {
		text = text[:maxTextBytes] + "..."
	}
	return strings.ToValidUTF8(text, "")
}

func seconds(d time.Duration) float64 { return d.Round(time.Millisecond).Seconds() }
