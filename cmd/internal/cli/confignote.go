package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/configkeys"
)

// A broker describes each key with the value that was set, so that tools which copy or compare
// configurations settle. These marks tell what it does with that value.
const (
	// effectivePrefix begins the name of the synonym that holds another value in force.
	effectivePrefix = "millrace.effective."
	// noEffectDoc begins the documentation of a key that is taken only because Kafka has it.
	noEffectDoc = "Has no effect"
	// unsupportedDoc begins that of a key of a feature which Millrace does not have.
	unsupportedDoc = "Accepts only its default"
)

// inForce is the value that the broker applies, if that is not the one that was set.
func inForce(config client.Config) (value string, differs bool) {
	for _, s := range config.Synonyms {
		if s.Key == effectivePrefix+config.Key {
			return s.Value, true
		}
	}
	return "", false
}

func hasNoEffect(config client.Config) bool { return strings.HasPrefix(config.Doc, noEffectDoc) }

// configRow is a configuration with the cells that show it: its key, its value, and any others.
type configRow struct {
	config client.Config
	cells  []any
}

// writeConfigs writes a table, with a column of notes if a row has one. Unless all is set, it
// leaves out the keys that have no effect and that nobody has set.
func writeConfigs(w io.Writer, headers []string, rows []configRow, all bool) {
	shown := slices.DeleteFunc(slices.Clone(rows), func(r configRow) bool {
		unused := hasNoEffect(r.config) || strings.HasPrefix(r.config.Doc, unsupportedDoc)
		return !all && unused && r.config.Source == client.SourceDefault
	})
	noted := slices.ContainsFunc(shown, func(r configRow) bool { return r.note() != "" })
	if noted {
		headers = append(headers, "NOTE")
	}
	t := newTable(headers...)
	if len(shown) > 50 { // the keys of a broker
		t.widest = map[int]int{0: 38, 1: 10} // 80 columns in all
	}
	for _, r := range shown {
		if noted {
			r.cells = append(r.cells, r.note())
		}
		t.add(r.cells...)
	}
	t.write(w)
	if hidden := len(rows) - len(shown); hidden > 0 {
		fmt.Fprintf(w, "\n%s without effect: see %s with --all\n", count(hidden, "more key"), plural(hidden, "it", "them"))
	}
}

// note says what the broker does with the value, or else what the value is in common units.
func (r configRow) note() string {
	return cmp.Or(configNote(r.config), configkeys.Human(r.config.Key, fmt.Sprint(r.cells[1])))
}

func configNote(config client.Config) string {
	if value, differs := inForce(config); differs {
		return value + " is in force"
	}
	if hasNoEffect(config) {
		return "no effect"
	}
	if strings.HasPrefix(config.Doc, unsupportedDoc) {
		return "only the default"
	}
	return ""
}

// noteIgnored says which of the keys that were just set on a topic have no effect, or another value
// in force. The change is made, so a failure to read it back is no error.
func (a *app) noteIgnored(ctx context.Context, admin *client.Admin, topic string, asked map[string]string) {
	if len(asked) == 0 {
		return
	}
	configs, _ := admin.DescribeConfigs(ctx, client.TopicResource(topic))
	for _, config := range configs {
		value, given := asked[config.Key]
		if !given || config.Value != strings.TrimSpace(value) && !hasNoEffect(config) {
			continue // this broker has not heard of the change yet
		}
		if effective, differs := inForce(config); differs {
			a.notef("%s=%s %s", config.Key, value, whyNotInForce(config, effective))
		} else if hasNoEffect(config) {
			a.notef("%s=%s is stored, but has no effect in Millrace", config.Key, value)
		}
	}
}

func whyNotInForce(config client.Config, effective string) string {
	set, _ := strconv.Atoi(config.Value)
	applied, _ := strconv.Atoi(effective)
	switch {
	case config.Key != "min.insync.replicas":
		return "is stored, but " + effective + " is in force"
	case applied < set:
		return "is stored, but " + effective + " is in force: the topic has no more replicas"
	}
	return "has no effect, " + effective + " is in force: an acknowledgement means a majority of the replicas, never fewer"
}
