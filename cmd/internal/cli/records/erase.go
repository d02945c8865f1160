package records

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/progress"
	"github.com/millrace/millrace/cmd/internal/textfile"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/erasure"
	"github.com/millrace/millrace/internal/search"
)

const eraseHelp = `Remove chosen records from every replica and the archive, for good. No offset changes, and later
records stay. A GLOB such as 'shop.*' selects topics. Write [l]ist or [s]tatus for a topic with such
a name.

Records are chosen as in search, over all time, and aborted and uncommitted ones too. --key and
--keys-from mean every earlier record with those keys, in each form in which they are stored.
--filter, --text and --record mean exactly the records that are found. In a keyed or compacted
topic a key is erased whole and gets a tombstone, so there these three need --whole-keys.

Scheduled records that are chosen are canceled. The dead letters and retries of chosen records are
erased too, also in topics that no glob selects: in retry topics, in those that a group's commits
name, and in any whose oldest or newest records are dead letters. The command waits until the
leaders are clean, and then looks for letters once more.

It needs Read, Alter and Delete on every topic, and Write for tombstones. Nothing begins after a
denial (exit code 4) or an incomplete search (3), or if a key has changed since it was shown (5).
Mirrors and Iceberg tables follow while they run. Backups and what consumers have stored keep the
records, but a restore leaves them out.`

type eraseOptions struct {
	app      *app.App
	globs    []string
	keys     []string
	keysFrom string
	filter   string
	text     string
	records  []string
	raw      bool
	registry string

	wholeKeys, dryRun, yes, wait bool

	// keyNames says where each of the request's keys was given, so that no message needs the key itself.
	keyNames []string
}

// NewEraseCmd returns millrace erase.
func NewEraseCmd(a *app.App) *cobra.Command {
	o := eraseOptions{app: a}
	c := a.Declare(app.Traits{Heading: app.WorkWithData, Needs: app.Needs{Topic: "Read"}}, &cobra.Command{
		Use:   "erase GLOB... [--key KEY] [--keys-from FILE] [--filter EXPR] [--text TEXT]",
		Short: "Remove chosen records for good, such as one person's",
		Long:  eraseHelp,
		Example: `  millrace erase 'shop.*' --key c-7
  millrace erase 'shop.*' --text alice@example.com --whole-keys --dry-run
  millrace erase --record shop.orders/0/41 -y --wait
  millrace erase status 12`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: a.CompleteTopics,
	})
	o.addFlags(c)
	c.AddCommand(newEraseStatusCmd(a), newEraseListCmd(a), newEraseFinishCmd(a), newEraseExportCmd(a))

	c.RunE = func(cmd *cobra.Command, globs []string) error {
		o.globs = globs
		request, query, err := o.request(cmd)
		if err != nil {
			return err
		}
		return o.run(cmd.Context(), request, query)
	}
	return c
}

func (o *eraseOptions) addFlags(c *cobra.Command) {
	flags := c.Flags()
	flags.StringArrayVarP(&o.keys, "key", "k", nil, "all records with this whole key; may be repeated")
	flags.StringVar(&o.keysFrom, "keys-from", "", "a `FILE` with one key on each line, or - for standard input")
	flags.StringVar(&o.filter, "filter", "", "the records for which this expression is true, as in search")
	flags.StringVar(&o.text, "text", "", "the records with this literal text in the key, the value or a header")
	flags.StringArrayVar(&o.records, "record", nil, "the record at `TOPIC/PARTITION/OFFSET`; may be repeated")
	flags.BoolVar(&o.wholeKeys, "whole-keys", false, "in a keyed or compacted topic, erase all records with a found record's key")
	flags.BoolVar(&o.raw, "raw", false, "search the stored bytes, without schemas")
	flags.StringVar(&o.registry, "registry", "", "the URL of a schema registry to use in place of the cluster's own")
	flags.BoolVar(&o.dryRun, "dry-run", false, "only show what would be erased")
	flags.BoolVarP(&o.yes, "yes", "y", false, "do not ask")
	flags.BoolVar(&o.wait, "wait", false, "wait until only what expires by itself is left, and print the status")

	for _, name := range []string{"keys-from", "filter", "text"} {
		flag := flags.Lookup(name)
		flag.Value = &singleValue{Value: flag.Value}
	}

	// Nothing that a user does not see on the command line may choose what is erased.
	app.CommandLineOnly(c, "key", "keys-from", "filter", "text", "record", "whole-keys", "raw")
}

// request reads the command line. The request lacks its Search, which is made of the query once there is a connection.
func (o *eraseOptions) request(cmd *cobra.Command) (request erasure.Request, query *search.Query, err error) {
	if err := o.checkGiven(cmd); err != nil {
		return request, nil, err
	}

	query, err = parseRequest(o.app, search.Request{Globs: o.globs, Filter: o.filter, Text: o.text, Since: "all"})
	if err != nil {
		return request, nil, err
	}
	noteZonelessTimes(o.app, query.Filter)

	request = erasure.Request{Globs: query.Globs, WholeKeys: o.wholeKeys}
	for _, text := range o.records {
		place, ok := erasure.ParsePlace(text)
		if !ok {
			return request, nil, app.Usagef("--record %.80q is not TOPIC/PARTITION/OFFSET", text).WithHint("write it as search does, such as orders/0/41")
		}
		request.Records = append(request.Records, place)
	}

	request.Keys, err = o.allKeys()
	return request, query, err
}

// checkGiven rejects a command line that does not choose records in exactly one way.
func (o *eraseOptions) checkGiven(cmd *cobra.Command) error {
	if err := rejectEmpty(cmd, "keys-from", "filter", "text"); err != nil {
		return err
	}

	byKey := o.hasKeys()
	byCondition := o.filter != "" || o.text != ""
	byPlace := len(o.records) > 0

	switch {
	case slices.Contains(o.keys, ""):
		return app.Usagef("--key is empty")
	case slices.ContainsFunc(o.globs, isBlankGlob):
		return app.Usagef("a glob is empty").WithHint("write '*' for all topics")
	case !byKey && !byCondition && !byPlace:
		return app.Usagef("nothing is chosen").WithHint("give --key, --keys-from, --filter, --text or --record; the arguments name topics")
	case byKey && byCondition:
		return app.Usagef("keys cannot be combined with --filter or --text").WithHint("for only some records of a key, test the key in the filter")
	case byPlace && (byKey || byCondition):
		return app.Usagef("--record cannot be combined with keys, --filter or --text").WithHint("run one command for each")
	case len(o.globs) == 0 && !byPlace:
		return app.Usagef("no topic is named").WithHint("give a topic or a glob; '*' stands for all")
	}
	return nil
}

func (o *eraseOptions) hasKeys() bool { return len(o.keys) > 0 || o.keysFrom != "" }

// maxKeysFileBytes bounds the file of --keys-from.
const maxKeysFileBytes = 32 << 20

// allKeys returns the keys of --key and --keys-from, and sets keyNames.
func (o *eraseOptions) allKeys() ([]string, error) {
	keys := slices.Clone(o.keys)
	for i := range keys {
		o.keyNames = append(o.keyNames, fmt.Sprintf("--key number %d", i+1))
	}
	if o.keysFrom == "" {
		return keys, nil
	}

	text, err := o.readKeysFile()
	if err != nil {
		return nil, app.Usagef("--keys-from %s: %s", o.keysFrom, textfile.WithoutPath(err)).WithHint("name a text file with one key on each line")
	}

	for i, line := range strings.Split(text, "\n") {
		if strings.TrimSpace(line) == "" {
			continue
		}

		// Such a line is likely a row of a table, or has a space that nobody sees. It would find nothing.
		if strings.TrimSpace(line) != line || strings.Contains(line, "\t") {
			return nil, app.Usagef("--keys-from %s: line %d has a tab, or a space at its start or end", o.keysFrom, i+1).
				WithHint("write only the key on each line; give a key that does have such spaces with --key")
		}
		if looksLikeCSV(line) {
			return nil, app.Usagef("--keys-from %s: line %d has quotes, a comma or a semicolon, as in CSV", o.keysFrom, i+1).
				WithHint("write only the key on each line, without a header; give a key that does have such characters with --key")
		}

		keys = append(keys, line)
		o.keyNames = append(o.keyNames, fmt.Sprintf("line %d", i+1))
	}

	if len(keys) > erasure.MaxKeys {
		return nil, app.Usagef("%d keys are given, and an erasure takes %d", len(keys), erasure.MaxKeys).WithHint("split the file")
	}
	return keys, nil
}

// looksLikeCSV reports whether a line that is not empty has a quoted field, or several. A key in JSON has both.
func looksLikeCSV(line string) bool {
	isJSON := line[0] == '{' || line[0] == '['
	return !isJSON && (line[0] == '"' || strings.ContainsAny(line, ",;"))
}

func (o *eraseOptions) readKeysFile() (string, error) {
	if o.keysFrom == "-" {
		return textfile.Read(o.app.In, maxKeysFileBytes)
	}

	file, err := os.Open(o.keysFrom)
	if err != nil {
		return "", err
	}
	defer file.Close()
	return textfile.Read(file, maxKeysFileBytes)
}

// openEraser connects. The caller closes the client.
func openEraser(ctx context.Context, a *app.App) (*erasure.Eraser, *client.Client, error) {
	limited, done := a.Limit(ctx)
	defer done()

	c, err := a.Open(limited)
	if err != nil {
		return nil, nil, err
	}
	return &erasure.Eraser{Cluster: ops.KgoTransport(c.Kgo()), Timeout: a.Timeout}, c, nil
}

// run plans the erasure, asks, and carries it out.
func (o *eraseOptions) run(ctx context.Context, request erasure.Request, query *search.Query) error {
	otherRegistry, err := o.app.OtherRegistry(o.registry)
	if err != nil {
		return err
	}

	eraser, c, err := openEraser(ctx, o.app)
	if err != nil {
		return err
	}
	defer c.Close()

	searching := search.New(query, searchCodec(o.app, c, o.raw, otherRegistry))
	request.Search = searching
	if o.app.ErrTerminal {
		eraser.Progress = progress.New(o.app, "searching", "left").Left
	}

	plan, err := eraser.Plan(ctx, request)
	if err != nil {
		return explainErasure(ctx, o.app, err, erasure.Done{}.String(), "")
	}

	for _, note := range searching.Notes() {
		o.app.Notef("%s", note)
	}

	// A mistyped field must not pass for a person who has no records.
	if plan.IsEmpty() && searching.HasFilterFailed() {
		o.app.PrintError(codeIncomplete, "the filter has failed on some records, and matches none; nothing has begun",
			"check the names of its fields, and write ?. after one that may be missing")
		return &app.Silent{Code: app.ExitUnreachable}
	}

	out := o.newOutput(plan)
	if err := o.showPlan(plan, out); err != nil {
		return err
	}

	if o.dryRun || plan.IsEmpty() {
		return o.app.Print(out, func(w io.Writer) { out.writeUnchanged(w, plan.IsEmpty()) })
	}
	if err := o.app.Confirm(o.yes, "Erase "+out.scope+"? This cannot be undone."); err != nil {
		return err
	}
	return o.carryOut(ctx, eraser, plan)
}

func (o *eraseOptions) carryOut(ctx context.Context, eraser *erasure.Eraser, plan *erasure.Plan) error {
	var planned int
	waiting := waitNotes(o.app, "waiting for the leaders, to look for late dead letters")

	err := plan.CarryOut(ctx, func(done erasure.Done, waitsFor string) {
		if waitsFor != "" {
			waiting(waitsFor)
			return
		}

		planned = plan.Records()
		if o.app.Format == "text" {
			// An output that takes nothing must not keep the dead letters from their order. The last Print reports it.
			_ = o.app.Write(fmt.Appendf(nil, "erasure %d has begun\n", done.Erasure))
		}
	})
	if err != nil {
		return explainErasure(ctx, o.app, err, plan.Done.String(), o.howToFinish(plan.Done))
	}

	number := plan.Done.Erasure
	out := o.newOutput(plan)
	if o.wait {
		status, err := lookUpStatus(ctx, o.app, eraser, number, true)
		if err != nil {
			return explainErasure(ctx, o.app, err, fmt.Sprintf("erasure %d goes on without this command", number), seeStatus(number))
		}
		out.Status = &status
	}

	err = o.app.Print(out, func(w io.Writer) { out.writeOutcome(w, out.Records-planned) })
	if err != nil || out.Status == nil {
		return err
	}

	// What expires by itself can take days, so only erase status fails for that.
	if len(out.Status.Leftovers) == 0 {
		return nil
	}
	return out.Status.exit()
}
