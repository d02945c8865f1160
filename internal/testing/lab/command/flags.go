package command

import (
	"flag"
	"fmt"
	"path/filepath"
	"time"
)

// defaultBinary is where make build puts the executable.
const defaultBinary = "bin/millrace"

// BinaryFlag defines -millrace, the executable under test. It stores an absolute path, so that a
// bare name never selects another build through PATH.
func BinaryFlag(flags *flag.FlagSet, path *string) {
	*path = defaultBinary // still correct if the working directory has no name, and Abs fails
	set := func(value string) error {
		absolute, err := filepath.Abs(value)
		if err == nil {
			*path = absolute
		}
		return err
	}
	_ = set(defaultBinary)
	flags.Func("millrace", "the millrace `executable` (default "+defaultBinary+")", set)
}

// The round trip between brokers. Below the least they do not pipeline, and above the most a
// campaign's time limits do not hold.
const leastRoundTrip, defaultRoundTrip, mostRoundTrip = time.Millisecond, 4 * time.Millisecond, 100 * time.Millisecond

// RoundTripFlag defines -rtt, the round trip between brokers.
func RoundTripFlag(flags *flag.FlagSet, roundTrip *time.Duration) {
	*roundTrip = defaultRoundTrip
	usage := fmt.Sprintf("the round trip between brokers, a `duration` that makes them pipeline; 0 adds no delay (default %v)", defaultRoundTrip)

	flags.Func("rtt", usage, func(value string) error {
		d, err := time.ParseDuration(value)
		if err != nil {
			return err
		}
		if d != 0 && (d < leastRoundTrip || d > mostRoundTrip) {
			return fmt.Errorf("use 0, or from %v to %v", leastRoundTrip, mostRoundTrip)
		}

		*roundTrip = d
		return nil
	})
}

// SeedFlag defines -seed, for Campaign.
func SeedFlag(flags *flag.FlagSet, seed *int64) {
	flags.Int64Var(seed, "seed", 0, "the seed of the random choices; 0 picks one")
}

// SecureFlag defines -secure, for localcluster.Config.Secure.
func SecureFlag(flags *flag.FlagSet, secure *bool) {
	flags.BoolVar(secure, "secure", false, "use a cluster with TLS on all ports, a login, and ACLs enforced")
}
