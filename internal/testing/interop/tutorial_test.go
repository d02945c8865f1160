//go:build interop

package interop

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testing/docpage"
	"github.com/millrace/millrace/internal/testing/docsession"
	"github.com/millrace/millrace/internal/testing/testbinary"
	"github.com/millrace/millrace/internal/testing/testpostgres"
)

const (
	// tutorial is the name for ONLY.
	tutorial = "tutorial"
	// tutorialPackages is the name for drivers/install, with the version of confluent-kafka.
	tutorialPackages = "tutorial-python-2.16.2"

	tutorialPage = "docs/tutorial.md"
	repository   = "../../.."
)

func init() { programNames = append(programNames, tutorial) }

// TestTutorial follows the tutorial from top to bottom, by the conventions of package docsession.
// drivers/install provides pip's packages and DuckDB's extensions.
func TestTutorial(t *testing.T) {
	pattern, err := regexp.Compile(*only)
	check(t, err)
	if !pattern.MatchString(tutorial) {
		return
	}

	source, err := os.ReadFile(repository + "/" + tutorialPage)
	check(t, err)
	page := docpage.Parse(tutorialPage, source)

	r := newTutorialReader(t)
	r.Follow(t, page)
	checkTestsRunNoConnector(t, r)
	checkConcurrentOrders(t, r)
	checkRestartOfAccounts(t, r)
	r.Interrupt(t, "cluster", 0)

	if !t.Failed() {
		fmt.Printf("%-20s%d blocks of %s\n", tutorial, len(page.Blocks), tutorialPage)
	}
}

// newTutorialReader returns a reader who has a database, and the pinned Python packages as pip's only source.
func newTutorialReader(t *testing.T) *docsession.Reader {
	t.Helper()
	install(t, tutorialPackages)
	database := testpostgres.Start(t, "wal_level=logical")

	driver, err := filepath.Abs(filepath.Join(installed, tutorialPackages, "driver"))
	check(t, err)

	return docsession.NewReader(t, docsession.Options{
		Path:   []string{filepath.Dir(testbinary.Build(t))},
		Env:    []string{"STOCK_URL=" + database.URL("postgres")},
		Driver: driver,
	})
}

// checkTestsRunNoConnector runs the page's test again, now that its file has a webhook. millrace dev
// names each connector that it starts.
func checkTestsRunNoConnector(t *testing.T, r *docsession.Reader) {
	printed := r.Run(t, "the test after the webhook", ".venv/bin/pytest -q --capture=no")
	if !strings.Contains(printed, "stopped the cluster") || strings.Contains(printed, "connector support") {
		t.Errorf("want a cluster without the webhook; pytest printed:\n%s", printed)
	}
}

// checkConcurrentOrders checks the page's promise that orders cannot spend the same money, and that
// one which is placed twice is entered once.
func checkConcurrentOrders(t *testing.T, r *docsession.Reader) {
	const orders, price, deposit = 20, 1000, 3000
	var lines strings.Builder
	for i := range 2 * orders {
		fmt.Fprintf(&lines, `%d {"id":"race-%d","customer":"cat","item":"pen","cents":%d,"language":"en"}`+"\n", i, i/2, price)
	}
	r.Save(t, "race.txt", lines.String())

	// An instance in another group gets every order too, so the two race for each one.
	const earlierOrders = 4
	r.Run(t, "the rival", `sed 's/"accounts"/"rival"/' accounts.py > rival.py`)
	r.Open(t, "rival", ".venv/bin/python rival.py")
	r.Await(t, "the rival", "rival", strings.Repeat("o-...\n", earlierOrders))

	r.Run(t, "the deposit", fmt.Sprintf(`echo '{"cents":%d}' | millrace produce shop.accounts -k cat`, deposit))
	r.Run(t, "the orders", `millrace produce shop.orders --schema latest -f '%k %v\n' < race.txt`)
	r.Await(t, "the orders", "accounts", "...\n"+strings.Repeat("race-...\n", 2*orders))
	r.Await(t, "the orders", "rival", strings.Repeat("race-...\n", 2*orders))
	r.Interrupt(t, "rival", 0)

	outcomes := map[string]int{}
	for line := range strings.Lines(r.Run(t, "the account", "millrace get shop.accounts cat --history")) {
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
func checkRestartOfAccounts(t *testing.T, r *docsession.Reader) {
	r.Interrupt(t, "accounts", 0)
	r.Run(t, "an order meanwhile", ".venv/bin/python orders.py late ben pen 100")

	r.Open(t, "accounts", ".venv/bin/python accounts.py")
	r.Await(t, "the restart", "accounts", "late paid")

	r.Run(t, "an order without an account", ".venv/bin/python orders.py new dan pen 100")
	r.Await(t, "an order without an account", "accounts", "new declined")
	r.Interrupt(t, "accounts", 0)
}
