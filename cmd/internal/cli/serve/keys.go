package serve

import (
	"strings"

	"github.com/spf13/pflag"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

// checkFlagsAgainstKeys rejects a flag that is given with its default value while Kafka's key for
// the same thing says something else. The broker finds every other contradiction, but cannot tell
// such a flag from one that was left out.
func checkFlagsAgainstKeys(flags *pflag.FlagSet, settings map[string]string) error {
	for _, pair := range [][2]string{
		{"node-id", "node.id"}, {"node-id", "broker.id"}, {"data-dir", "log.dirs"}, {"data-dir", "log.dir"}, {"kafka-addr", "listeners"},
	} {
		flag, value := flags.Lookup(pair[0]), strings.TrimSpace(settings[pair[1]])
		agrees := value == "" || value == "-1" || value == flag.DefValue || strings.Contains(value, "://"+flag.DefValue)
		if flag.Changed && flag.Value.String() == flag.DefValue && !agrees {
			return app.Usagef("%s is %q, but --%s is %s", pair[1], value, flag.Name, flag.DefValue).WithHint("leave one of them out")
		}
	}
	return nil
}
