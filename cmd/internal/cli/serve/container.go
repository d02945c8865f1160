package serve

import (
	"log/slog"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

// imageKafkaAddr is the value that cmd/millrace/Dockerfile gives MILLRACE_KAFKA_ADDR.
const imageKafkaAddr = "0.0.0.0:9092"

// dropImageAddress lets the key listeners replace the address that the container image sets. The
// user has not asked for that one, and a Compose file cannot unset it.
func (o *serverOptions) dropImageAddress(flags *pflag.FlagSet) {
	fromImage := o.config.KafkaAddr == imageKafkaAddr && o.app.Getenv(app.EnvPrefix+"KAFKA_ADDR") == imageKafkaAddr
	if fromImage && strings.TrimSpace(o.settings.Values["listeners"]) != "" {
		flag := flags.Lookup("kafka-addr")
		o.config.KafkaAddr, flag.Changed = flag.DefValue, false
	}
}

// warnOfKafkaVariables logs the variables with which Kafka's images are given listeners. They are
// left over if only the image of a Compose file was replaced.
func (o *serverOptions) warnOfKafkaVariables(logger *slog.Logger) {
	var names []string
	for _, entry := range o.app.Environ {
		name, _, _ := strings.Cut(entry, "=")
		key, forKafka := strings.CutPrefix(name, "KAFKA_")
		if forKafka && slices.Contains([]string{"LISTENERS", "ADVERTISED_LISTENERS", "LISTENER_SECURITY_PROTOCOL_MAP"}, strings.TrimPrefix(key, "CFG_")) {
			names = append(names, name)
		}
	}
	if len(names) > 0 {
		logger.Warn("variables that begin with KAFKA_ are not read; give Kafka's keys with -c instead, such as -c advertised.listeners=...", "variables", strings.Join(names, ","))
	}
}
