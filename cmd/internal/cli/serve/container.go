package serve

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/bom"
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

const advertisedListeners = "advertised.listeners"

// advertiseFilePoll is how often a waiting broker looks for the file of --advertise-file.
const advertiseFilePoll = 20 * time.Millisecond

// awaitAdvertiseFile takes the advertised address from the file of --advertise-file, if that is given.
// An engine chooses a random port only as it starts the container, too late for the command line. So
// whoever has started the container copies the file in afterwards, and does so again after each restart.
func (o *serverOptions) awaitAdvertiseFile(ctx context.Context, logger *slog.Logger) error {
	if o.advertiseFile == "" {
		return nil
	}
	if o.config.Advertise != "" || o.settings.Values[advertisedListeners] != "" {
		return app.Usagef("--advertise-file takes the place of --advertise and of %s", advertisedListeners).WithHint("leave one of them out")
	}

	logger.Info("waiting for the advertised address: write HOST:PORT into the file of --advertise-file", "file", o.advertiseFile)
	used := o.usedAddressFiles()
	var previous addressFile
	for {
		file, err := readAddressFile(o.advertiseFile)
		if err != nil {
			return app.Usagef("--advertise-file: %s", err).
				WithHint("it needs a file that the broker's user can read, with an address such as localhost:32768, or with NAME://HOST:PORT,... for several listeners")
		}

		isOld := slices.Contains(used, file.stamp)
		switch {
		case file.address == "":
			// The file is missing, or not yet filled.
		case isOld && file != previous:
			logger.Info("the file is from an earlier start, whose port may now be another cluster's; write it again", "address", file.address)
		case !isOld && file == previous:
			// An engine sets a file's times after its content, so only two equal readings show the final stamp.
			logger.Info("read the advertised address", "address", file.address)
			o.advertise(file.address)
			return o.markAsUsed(file)
		}
		previous = file

		select {
		case <-ctx.Done():
			return &app.Silent{Code: app.ExitOK}
		case <-time.After(advertiseFilePoll):
		}
	}
}

// advertise sets what the file has: one address, or one for each listener.
func (o *serverOptions) advertise(address string) {
	if !namesListeners(address) {
		o.config.Advertise = address
		return
	}

	if o.settings.Values == nil {
		o.settings.Values = map[string]string{}
	}
	o.settings.Values[advertisedListeners] = address
}

// namesListeners reports whether an address has the form of advertised.listeners, which the broker checks.
func namesListeners(address string) bool { return strings.Contains(address, "://") }

// readAddress returns the address in a file, or "" while the file is missing or not yet filled.
func readAddress(name string) (string, error) {
	content, err := os.ReadFile(name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}

	text, err := bom.Decode(content)
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}

	address := strings.TrimSpace(string(text))
	if address != "" && !namesListeners(address) && !isHostAndPort(address) {
		return "", fmt.Errorf("%s holds %.80q, which is not HOST:PORT", name, address)
	}
	return address, nil
}

func isHostAndPort(address string) bool {
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" {
		return false
	}

	number, err := strconv.ParseUint(port, 10, 16)
	return err == nil && number > 0
}
