//go:build interop

package interop

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testing/docpage"
	"github.com/millrace/millrace/internal/testing/testpostgres"
)

const (
	// tutorial is the name for ONLY.
	tutorial = "tutorial"
	// tutorialPackages is the name for drivers/install, with the version of confluent-kafka.
	tutorialPackages = "tutorial-python-2.16.1"

	tutorialPage = "docs/tutorial.md"
	repository   = "../../.."

	// exitInterrupted is the exit code of a client command of millrace after Ctrl-C.
	exitInterrupted = 130
)

func init() { programNames = append(programNames, tutorial) }

// TestTutorial follows the tutorial from top to bottom. The line that opens a block says what the
// reader does with it:
//
//	LANGUAGE file=NAME     saves it as that file, which the text must name too
//	LANGUAGE append=NAME   adds it to the end of that file
//	console                types each command, and sees the output below it
//	console terminal=NAME  starts the command in a new terminal, and leaves it running
//	console interrupt=NAME presses Ctrl-C in that terminal, and then types the commands
//	text terminal=NAME     waits until that terminal has printed these further lines
//
// No command is repeated, so the page itself must wait for whatever its next command needs. Only the
// ports differ from a reader's, and drivers/install provides pip's packages and DuckDB's extensions.
func TestTutorial(t *testing.T) {
	pattern, err := regexp.Compile(*only)
	check(t, err)
	if !pattern.MatchString(tutorial) {
		return
	}

	source, err := os.ReadFile(repository + "/" + tutorialPage)
	check(t, err)
	page := docpage.Parse(tutorialPage, source)
	install(t, tutorialPackages)
	database := testpostgres.Start(t, "wal_level=logical")
	r := newReader(t)
	r.env = append(r.env, "STOCK_URL="+database.URL("postgres"))

	for _, block := range page.Blocks {
		follow(t, r, page, block)
	}
	checkConcurrentOrders(t, r)
	checkRestartOfAccounts(t, r)
	r.interrupt(t, "cluster", 0)

	if !t.Failed() {
		fmt.Printf("%-20s%d blocks of %s\n", tutorial, len(page.Blocks), tutorialPage)
	}
}

// follow does what one block of the page asks of the reader.
func follow(t *testing.T, r *reader, page *docpage.Page, block docpage.Block) {
	t.Helper()
	file, terminal := block.Attributes["file"], block.Attributes["terminal"]

	if name := block.Attributes["interrupt"]; name != "" {
		r.interrupt(t, name, exitInterrupted)
	}

	switch {
	case file != "":
		if !slices.Contains(page.Spans, file) {
			t.Errorf("%s: the text does not tell the reader the name %s", at(block.Line), file)
		}
		r.save(t, file, block.Text)

	case block.Attributes["append"] != "":
		r.appendTo(t, block.Attributes["append"], block.Text)

	case block.Language == "console" && terminal == "":
		for _, step := range block.Steps() {
			shown := strings.Join(step.Output, "\n")
			got := r.run(t, at(step.Line), step.Command)
			if !docpage.Matches(shown, got) {
				t.Errorf("%s: %s\nthe page shows:\n%s\nthe command printed:\n%s", at(step.Line), step.Command, shown, got)
			}
		}

	case block.Language == "console" && len(block.Steps()) == 1:
		step := block.Steps()[0]
		r.open(t, terminal, step.Command)
		r.await(t, at(step.Line), terminal, strings.Join(step.Output, "\n"))

	case block.Language == "text" && terminal != "":
		r.await(t, at(block.Line), terminal, block.Text)

	default:
		t.Fatalf("%s: the block follows none of the conventions of TestTutorial", at(block.Line))
	}
}

// at names a line of the page.
func at(line int) string { return fmt.Sprintf("%s:%d", tutorialPage, line) }

// checkConcurrentOrders checks the page's promise that orders cannot spend the same money, and that
// one which is placed twice is entered once.
func checkConcurrentOrders(t *testing.T, r *reader) {
	const orders, price, deposit = 20, 1000, 3000
	var lines strings.Builder
	for i := range 2 * orders {
		// The keys differ, so that the two copies of an order are handled at once too.
		fmt.Fprintf(&lines, `%d {"id":"race-%d","customer":"cat","item":"pen","cents":%d,"language":"en"}`+"\n", i, i/2, price)
	}
	r.save(t, "race.txt", lines.String())

	r.run(t, "the deposit", fmt.Sprintf(`echo '{"cents":%d}' | millrace produce shop.accounts -k cat`, deposit))
	r.run(t, "the orders", `millrace produce shop.orders --schema latest -f '%k %v\n' < race.txt`)
	r.await(t, "the orders", "accounts", "...\n"+strings.Repeat("race-...\n", 2*orders))

	outcomes := map[string]int{}
	for line := range strings.Lines(r.run(t, "the account", "millrace get shop.accounts cat --history")) {
		var entry struct{ Outcome string }
		check(t, json.Unmarshal([]byte(line), &entry))
		outcomes[entry.Outcome]++
	}
	const wantPaid = deposit / price
	if outcomes["paid"] != wantPaid || outcomes["declined"] != orders-wantPaid {
		t.Errorf("%d orders are paid and %d declined, want %d and %d", outcomes["paid"], outcomes["declined"], wantPaid, orders-wantPaid)
	}
}

// checkRestartOfAccounts checks that Ctrl-C ends the service cleanly, and that it then goes on with
// the next order.
func checkRestartOfAccounts(t *testing.T, r *reader) {
	r.interrupt(t, "accounts", 0)
	r.run(t, "an order meanwhile", ".venv/bin/python orders.py late ben pen 100")

	r.open(t, "accounts", "./accounts")
	r.await(t, "the restart", "accounts", "late paid")
	r.interrupt(t, "accounts", 0)
}
