//go:build unix

package cli

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/testing/docpage"
)

const (
	stagedOrder = `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"email","type":"string"},
		{"name":"seal","type":"bytes"},{"name":"total","type":{"type":"bytes","logicalType":"decimal","precision":30,"scale":2}}]}`

	// The first and the last are outside the manual's range.
	stagedRecords = `{"partition":2,"timestamp":"2026-10-31T23:59:59Z","key":"early","value":{"id":1,"email":"e@example.com","seal":"","total":1}}
{"partition":2,"timestamp":"2026-11-01T00:00:00Z","key":"ann","headers":{"via":"web"},"value":{"id":9007199254740993,"email":"ann@example.com","seal":"\u00ff\u0000","total":1234567890123456789.01}}
{"partition":2,"timestamp":"2026-11-01T11:00:00Z","key":"ann","value":null}
{"partition":2,"timestamp":"2026-11-02T00:00:00Z","key":"late","value":{"id":2,"email":"l@example.com","seal":"","total":1}}
`
)

// twoClusters have the same schemas under other ids.
type twoClusters struct {
	t             *testing.T
	prod, staging ownBroker
	binaries      string
}

func startTwoClusters(t *testing.T) twoClusters {
	c := twoClusters{t: t, prod: startOwnBroker(t, t.TempDir()), staging: startOwnBroker(t, t.TempDir()), binaries: binaryDir(t)}

	c.prod.want("", "topic create orders -p 3", app.ExitOK)
	c.prod.registerAvro("orders-value", stagedOrder)
	c.prod.registerAvro("orders-key", `"string"`)
	c.prod.want(stagedRecords, "produce orders -f json --schema latest --key-schema latest", app.ExitOK)

	// The orders would fit schema 1 here too.
	c.staging.registerAvro("refunds-value", strings.Replace(stagedOrder, "Order", "Refund", 1))
	c.staging.registerAvro("refunds-key", `"bytes"`)
	return c
}

// shell runs commands in which -P names one of the clusters.
func (c twoClusters) shell(script string) (output string, _ error) {
	addresses := strings.NewReplacer("-P prod", "-b "+c.prod.address, "-P staging", "-b "+c.staging.address)

	command := exec.CommandContext(c.t.Context(), "sh", "-ec", addresses.Replace(script))
	command.Env = append(os.Environ(), "MILLRACE_TEST_MAIN=1", "MILLRACE_TIMEOUT=1m", "PATH="+c.binaries+":"+os.Getenv("PATH"))
	printed, err := command.CombinedOutput()
	return string(printed), err
}

func (c twoClusters) wantFailure(script, text string) {
	c.t.Helper()
	if output, err := c.shell(script); err == nil || !strings.Contains(output, text) {
		c.t.Errorf("%s: %v\n%s\nwant a failure with %q", script, err, output, text)
	}
}

func stagingSession(t *testing.T) string {
	const page = "../../../docs/cli/records.md"
	source, err := os.ReadFile(page)
	check(t, err)

	blocks := docpage.Parse(page, source).Blocks
	index := slices.IndexFunc(blocks, func(b docpage.Block) bool { return strings.Contains(b.Text, "-P staging") })
	if index < 0 {
		t.Fatalf("%s has no session with -P staging", page)
	}
	return blocks[index].Text
}

func TestTheManualsCopyForStaging(t *testing.T) {
	t.Parallel()
	c := startTwoClusters(t)

	if output, err := c.shell(stagingSession(t)); err != nil || !strings.Contains(output, "produced 2 records") {
		t.Fatalf("%v\n%s", err, output)
	}

	c.staging.want("", "consume orders -e --decode=value,key -f json", app.ExitOK,
		`"partition":2,"offset":0,"timestamp":"2026-11-01T00:00:00Z","key":"ann",`+
			`"value":{"id":9007199254740993,"email":"***","seal":"ÿ\u0000","total":1234567890123456789.01},`+
			`"headers":[{"key":"via","value":"web"}],"key_schema_id":3,"value_schema_id":4`,
		`"partition":2,"offset":1,"timestamp":"2026-11-01T11:00:00Z","key":"ann","value":null,"headers":[],"key_schema_id":3`)
}

func TestTheManualsCopyTakesAllVersionsAndReferences(t *testing.T) {
	t.Parallel()
	c := startTwoClusters(t)

	const money = `{"type":"record","name":"Money","fields":[{"name":"cents","type":"long"}]}`
	withTip := strings.TrimSuffix(stagedOrder, "]}") + `,{"name":"tip","type":["null","Money"],"default":null}]}`
	c.prod.registerAvro("money", money)
	c.prod.want(withTip, "schema register orders-value - --type avro --reference Money=money:1", app.ExitOK)
	c.prod.want(`{"partition":0,"timestamp":"2026-11-01T12:00:00Z","key":"bob","value":{"id":3,"email":"b@example.com","seal":"","total":1,"tip":{"cents":5}}}`,
		"produce orders -f json --schema latest --key-schema latest", app.ExitOK)

	// Staging has a first version of its own.
	c.staging.registerAvro("orders-value", avroRecordWith("Order", "id"))

	if output, err := c.shell(stagingSession(t)); err != nil || !strings.Contains(output, "produced 3 records") {
		t.Fatalf("%v\n%s", err, output)
	}
	c.staging.want("", "consume orders -e --decode=value,key -f json", app.ExitOK,
		`"key":"ann","value":{"id":9007199254740993,"email":"***"`,
		`"key":"bob","value":{"id":3,"email":"***","seal":"","total":1.00,"tip":{"cents":5}}`)

	// A second import adds nothing, and staging goes on with its own ids.
	export := c.prod.run("", "schema export").out
	c.staging.want(export, "schema import - --subjects orders-* --new-ids", app.ExitOK, "0 versions (4 there already)")
	c.staging.want(`"int"`, "schema register next - --type avro --format json", app.ExitOK, `"id": 8`)
}

func TestACopyKeepsTheSourcesSchemaIDsOnlyOnRequest(t *testing.T) {
	t.Parallel()
	c := startTwoClusters(t)
	c.staging.want("", "topic create orders -p 3", app.ExitOK)
	c.staging.registerAvro("orders-value", stagedOrder)

	masked := c.prod.run("", "consume orders -e --raw --mask value.email -f json").out
	c.staging.want(masked, "produce orders -f json", app.ExitError, "the key has schema 2 of the cluster", "--new-ids")
	c.staging.want(masked, "produce orders -f json --keep-schema-ids", app.ExitError, "the value is decoded")

	stored := c.prod.run("", "consume orders -n 1 -f json").out
	c.staging.want(stored, "produce orders -f json --keep-schema-ids", app.ExitOK)
	c.staging.want("", "consume orders -e -f %k{hex}", app.ExitOK, "00000000020a6561726c79")
}

func TestTheErrorsOfACopySayWhatToDo(t *testing.T) {
	t.Parallel()
	b := startOwnBroker(t, t.TempDir())
	b.want("", "topic create small -p 1", app.ExitOK)

	const copied = `{"partition":2,"offset":0,"value":"x"}`
	b.want(copied, "produce small -f json --keep-partitions", app.ExitError, "millrace topic alter small -p", "leave --keep-partitions out")
	b.want("", "topic alter small -p 3", app.ExitOK)
	b.want(copied, "produce small -f json --keep-partitions", app.ExitOK)

	b.want("", "topic alter small -c retention.ms=forver", app.ExitError, "d or w", "write forever")
	for _, line := range []string{"consume small -e -o @20270108", "consume small -e -o @10:30", "topic trim small -y --before 20270108103000"} {
		b.want("", line, app.ExitUsage, "write a date as 2026-11-01, a time with its date")
	}
}

func TestAnyFailureOfConsumeFailsProduce(t *testing.T) {
	t.Parallel()
	c := startTwoClusters(t)
	c.staging.want("", "topic create orders -p 3", app.ExitOK)

	for _, arguments := range []string{
		"orders -P prdo -e -f json",
		"orders -P prod -e --maks value.email -f json",
		"orders -P prod -n x -ef json",
		"orders -P prod -x --json-values",
		"orders -P prod -x --format=json",
		"orders -P prod -e -f jsno",
		"orders -P prod -o -f json",
		"-P prod -e -f json",
		"ordres -P prod -n 5 -f json",
		"ordres -P prod -g copier -f json",
	} {
		c.wantFailure("millrace consume "+arguments+" | millrace produce orders -P staging -f json", "that wrote this input has failed")
	}
	c.wantFailure("millrace consume orders -P prod -x -f json | millrace produce orders -P staging", "that wrote this input has failed")

	if output, _ := c.shell("millrace consume orders -P prod -x 2>/dev/null | cat"); output != "" {
		t.Errorf("a pipe that expects no JSON gets %q", output)
	}
}

func TestAFailedCopyForStagingIsNoSuccess(t *testing.T) {
	t.Parallel()
	c := startTwoClusters(t)
	c.staging.want("", "topic create orders -p 3", app.ExitOK)
	const toStaging = " -f json | millrace produce orders -P staging -f json"

	c.wantFailure("millrace consume orders -P prod -e"+toStaging, "the key has schema 2 of the cluster that it was read from")
	c.staging.registerAvro("orders-key", `"string"`)
	c.wantFailure("millrace consume orders -P prod -e"+toStaging, "the value has schema 1 of the cluster")
	c.wantFailure("millrace consume orders -P prod -e --decode"+toStaging, "the value has schema 1 of the cluster")

	c.staging.registerAvro("orders-value", stagedOrder)
	c.wantFailure("millrace consume ordres -P prod -e"+toStaging, "that wrote this input has failed")
	c.wantFailure("millrace consume orders -P prod -o @yesterdy:end -e"+toStaging, "that wrote this input has failed")
	c.wantFailure("millrace consume orders -P prod -o 1h:3h"+toStaging, "that wrote this input has failed")
	c.wantFailure("millrace consume orders -P prod -e --mask value.emial"+toStaging, `it has no field "emial"`)
	c.wantFailure("millrace consume orders -P prod -e --mask 'value?.emial'"+toStaging, "is no field of the value")

	if stored := c.staging.run("", "consume orders -e -f json").out; stored != "" {
		t.Errorf("the failed copies have stored:\n%s", stored)
	}
}
