package cli

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

const maskedProtobuf = `syntax = "proto3";
import "google/protobuf/struct.proto";
import "google/protobuf/timestamp.proto";
message Order {
  enum Tier { NONE = 0; GOLD = 1; }
  message Customer {
    string name = 1;
    int64 number = 2;
    bytes photo = 3;
    Tier tier = 4;
    google.protobuf.Timestamp born = 5;
  }
  int32 id = 1;
  optional string home_address = 2;
  Customer customer = 3;
  google.protobuf.Struct extra = 4;
  map<string, string> labels = 5;
  oneof payer { Customer person = 6; Customer company = 7; }
}`

// startWithValues returns a broker whose topic "orders" has a schema and these values, one a line.
func startWithValues(t *testing.T, schemaType, schema, values string) ownBroker {
	b := startOwnBroker(t, t.TempDir())
	b.want("", "topic create orders -p 1", app.ExitOK)
	b.want("", "topic create copy -p 1", app.ExitOK)
	b.want(schema, "schema register orders-value - --type "+schemaType, app.ExitOK)
	b.want(values, "produce orders --schema latest", app.ExitOK)
	return b
}

// wantMaskedCopy copies "orders" with these flags of consume, and checks the values of the copy.
func (b ownBroker) wantMaskedCopy(flags, want string) {
	b.t.Helper()
	masked := b.run("", "consume orders -e -f json "+flags)
	wantOutcome(b.t, masked, app.ExitOK)

	b.want(masked.out, "produce copy -f json", app.ExitOK)
	b.wantExactly("consume copy -e --decode", want, "")
}

func TestAMaskFitsProtobufFieldsThatAreNoText(t *testing.T) {
	t.Parallel()
	b := startWithValues(t, "protobuf", maskedProtobuf,
		`{"id":1,"customer":{"name":"Ann","number":"77","photo":"AQID","tier":"GOLD","born":"1980-02-03T00:00:00Z"}}`)

	b.wantMaskedCopy("--mask value.customer",
		`{"id":1,"customer":{"name":"***","number":"0","photo":"","tier":"NONE","born":"1970-01-01T00:00:00Z"},"labels":{}}`+"\n")
}

func TestAMaskFitsAvroFieldsThatAreNoText(t *testing.T) {
	t.Parallel()
	const schema = `{"type":"record","name":"Order","fields":[
		{"name":"born","type":{"type":"int","logicalType":"date"}},
		{"name":"total","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}},
		{"name":"tier","type":{"type":"enum","name":"Tier","symbols":["NONE","GOLD"]}}]}`
	b := startWithValues(t, "avro", schema, `{"born":"1980-02-03","total":12.5,"tier":"GOLD"}`)

	b.want("", "consume orders -e --mask value.tier", app.ExitError, "value.tier=VALUE")
	b.wantMaskedCopy("--mask value.born --mask value.total --mask value.tier=NONE", `{"born":"1970-01-01","total":0.00,"tier":"NONE"}`+"\n")
}

func TestAMaskPassesOnlyTheProtobufFieldsThatAreUnset(t *testing.T) {
	t.Parallel()
	b := startWithValues(t, "protobuf", maskedProtobuf,
		`{"id":1,"homeAddress":"secret","extra":{"email":"secret"},"labels":{"email":"secret"},"company":{"name":"secret"}}`+"\n"+`{"id":2}`)

	for _, path := range []string{"value.homeAdress", "value.home_address", "value.extra.emial", "value.labels.emial", "value.email", "value.person.name"} {
		refused := b.run("", "consume orders -e --mask "+path)
		wantOutcome(t, refused, app.ExitError, "it has no field")
		if refused.out != "" {
			t.Errorf("--mask %s prints %s", path, refused.out)
		}
	}

	b.wantMaskedCopy("--mask value.homeAddress --mask value.extra.email --mask value.labels --mask value.company.name",
		`{"id":1,"homeAddress":"***","extra":{"email":"***"},"labels":{"email":"***"},"company":{"name":"***","number":"0","photo":"","tier":"NONE"}}`+"\n"+
			`{"id":2,"labels":{}}`+"\n")
}

func TestTheRemediesForAMissingFieldWork(t *testing.T) {
	t.Parallel()
	b := startWithValues(t, "json", `{"type":"object"}`, `{"mail":"secret","to":{"name":"secret"}}`+"\n"+`{"email":"secret","to":{"email":"secret"}}`)
	b.want(`{"key":"gone","value":null}`, "produce orders -f json", app.ExitOK)

	const filter = `value == nil || "email" in value`
	b.want("", "consume orders -e --mask value.email", app.ExitError, "--filter '"+filter+"'")
	b.want("", "consume orders -e --mask value.to.email", app.ExitError, "--mask value.to\n")

	args := strings.Fields("consume orders -e --mask value.email --mask value.to --filter")
	got := runIn(t, t.Context(), b.environ(), "", append(args, filter, "-f", `%k%v\n`)...)
	if want := (outcome{app.ExitOK, `{"email":"***","to":{"email":"***"}}` + "\ngone\n", ""}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
