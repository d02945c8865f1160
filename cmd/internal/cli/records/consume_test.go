package records

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/schema/schemacodec"
)

func TestRecordsOnATerminal(t *testing.T) {
	r := &client.Record{Key: []byte("k\x1b[2J"), Value: []byte("a\n\tb\u009b\u202e"), Timestamp: time.UnixMilli(0),
		Headers: []client.Header{{Key: "h\r", Value: []byte("\xff")}}}
	for layout, want := range map[string]string{
		`\x1b[1m%k %v\n`:           "\x1b[1m" + `k\x1b[2J a\n` + "\t" + `b\u009b\u202e` + "\n",
		`%K %k{hex} %i %%%{%}`:     "5 6b1b5b324a 1 %{}",
		`%h{%k=%v{}\n}%d{go[}06]}`: `h\r=\xff` + "\n}70",
		"json":                     `"value":"a\n\tb\u009b\u202e"`,
	} {
		o := consumeOptions{app: &app.App{Environment: app.Environment{OutTerminal: true}}, layout: layout}
		format, err := o.formatter()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := format(nil, schemacodec.Decoded{Record: r}); err != nil || !strings.Contains(string(got), want) {
			t.Errorf("%s: %q, %v; want %q", layout, got, err, want)
		}
	}
}

func TestHintAboutADeletedTopic(t *testing.T) {
	o := consumeOptions{app: &app.App{Command: "millrace consume"}}
	hint := o.app.HintFor(o.deleted(t.Context(), client.Typed(kerr.UnknownTopicID)))
	if !strings.HasSuffix(hint, "run millrace consume again") {
		t.Errorf("the hint is %q", hint)
	}
}
