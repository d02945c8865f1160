package command

import (
	"flag"
	"path/filepath"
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

// SecureFlag defines -secure, for localcluster.Config.Secure.
func SecureFlag(flags *flag.FlagSet, secure *bool) {
	flags.BoolVar(secure, "secure", false, "use a cluster with TLS on all ports, a login, and ACLs enforced")
}
