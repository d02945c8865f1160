package records

import (
	"errors"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

// consumeHints and produceHints say what to type for a flag of Kafka's console tools or of kcat.
var (
	consumeHints = map[string]string{
		"C": "leave -C out", "J": "print JSON with -f json", "c": "end after some records with -n COUNT",
		"G": "join a group with -g GROUP", "K": `print keys with a layout: -f '%k:%v\n'`,
		"q": "leave -q out: only records go to standard output", "u": "leave -u out: no record waits in a buffer",
		"include": "read the topics that match with -r PATTERN", "whitelist": "read the topics that match with -r PATTERN",
		"property":           `print keys, headers or times with a layout, such as -f '%k\t%v\n', or with -f json`,
		"formatter-property": `print keys, headers or times with a layout, such as -f '%k\t%v\n', or with -f json`,
		"isolation-level":    "only committed records are read, unless --read-uncommitted is given",
		"timeout-ms":         "end at the end of the log with -e",
		"follow":             "leave --follow out: consume waits for more unless it has -e",
		"tail":               "begin before the end of each partition with -o -COUNT",
	}
	produceHints = map[string]string{
		"P": "leave -P out", "K": `read keys with a layout: -f '%k:%v\n'`, "D": `end records with a layout: -f '%v;'`,
		"l":                 "leave -l out: each line of a file is a record",
		"file":              "name files after the topic: millrace produce TOPIC FILE...",
		"property":          `read keys with a layout, such as -f '%k\t%v\n', or with -f json`,
		"reader-property":   `read keys with a layout, such as -f '%k\t%v\n', or with -f json`,
		"compression-codec": "choose the codec with -z",
	}
)

// kafkaFlags are the hidden flags with which produce and consume take the spelling of Kafka's
// console tools and of kcat. None is a setting: MILLRACE_TOPIC is meant for other commands.
type kafkaFlags struct {
	cmd           *cobra.Command
	topics        []string
	fromBeginning bool
	maxMessages   int64
	conflicts     error // with the flags that they stand for
}

// addKafkaFlags adds -t, and answers the flags that c lacks with their hints.
func addKafkaFlags(c *cobra.Command, hints map[string]string) *kafkaFlags {
	k := &kafkaFlags{cmd: c}
	c.Flags().StringArrayVarP(&k.topics, "topic", "t", nil, "the same as the argument TOPIC")
	k.hide("topic")
	c.SetFlagErrorFunc(app.WithFlagHints(hints))
	return k
}

func (k *kafkaFlags) addConsumerFlags() {
	k.cmd.Flags().BoolVar(&k.fromBeginning, "from-beginning", false, "the same as -o start")
	k.cmd.Flags().Int64Var(&k.maxMessages, "max-messages", 0, "the same as -n")
	k.hide("from-beginning", "max-messages")
}

func (k *kafkaFlags) hide(names ...string) {
	app.CommandLineOnly(k.cmd, names...)
	for _, name := range names {
		k.cmd.Flag(name).Hidden = true
	}
}

// resolve is the check of the arguments. It runs before the settings are read, so that a flag in
// Kafka's spelling overrides the environment as its twin does.
func (k *kafkaFlags) resolve(cmd *cobra.Command, args []string) error {
	if k.fromBeginning {
		k.standsFor("--from-beginning", "offset", "start")
	}
	if cmd.Flags().Changed("max-messages") {
		k.standsFor("--max-messages", "num", strconv.FormatInt(k.maxMessages, 10))
	}
	return app.AtLeastOne("the name of a topic")(cmd, append(k.topics, args...))
}

func (k *kafkaFlags) standsFor(typed, name, value string) {
	if twin := k.cmd.Flag(name); twin.Changed && twin.Value.String() != value {
		k.conflicts = errors.Join(k.conflicts, app.Usagef("%s cannot be used with -%s %s", typed, twin.Shorthand, twin.Value).
			WithHint("leave one of them out"))
		return
	}
	k.conflicts = errors.Join(k.conflicts, k.cmd.Flags().Set(name, value))
}
