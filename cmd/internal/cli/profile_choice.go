package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/millrace/millrace/cmd/internal/profile"
)

// withoutProfile are the commands that ask no cluster, with those within them. They never read the
// file of profiles to connect, so a fault in it cannot stop a broker.
var withoutProfile = []string{"security init", "security cert",
	"server", "dev", "profile", "version", "help", "completion", "generate",
	"debug dump-log", "debug verify", "debug repair", "debug reset-node", "debug recover-metadata",
}

func takesProfile(cmd *cobra.Command) bool {
	if existing, _ := cmd.Flags().GetBool("existing"); existing { // of security init, which then asks a cluster
		return true
	}
	path := strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" ") + " "
	return !cmd.HasSubCommands() && !slices.ContainsFunc(withoutProfile, func(p string) bool { return strings.HasPrefix(path, p+" ") })
}

// connection follows the flags that say which cluster is meant through the sources of settings,
// from the strongest to the weakest. A profile ranks just below the source that names it: -P is
// stronger than MILLRACE_BROKERS, and the current profile is weaker than everything but defaults.
type connection struct {
	app         *app
	cmd         *cobra.Command
	settings    *settings
	haveBrokers bool
	haveProfile bool
	ownTimeout  bool // the profile gave --timeout
}

// settle takes up what the last source has set.
func (c *connection) settle() error {
	a, flags := c.app, c.cmd.Root().PersistentFlags()
	brokers, bootstrap := flags.Lookup("brokers"), flags.Lookup("bootstrap-server")
	if !c.haveBrokers && bootstrap.Changed {
		if brokers.Changed && !slices.Equal(sortedSet(a.brokers), sortedSet(a.bootstrap)) {
			return usagef("--brokers is %s, but --bootstrap-server is %s", join(a.brokers), join(a.bootstrap)).
				withHint("they are two names for the same thing: leave one out")
		}
		a.brokers, brokers.Changed = a.bootstrap, true
	}
	elsewhere := c.haveBrokers // a stronger source has named a cluster, which may be another
	c.haveBrokers = brokers.Changed
	if named := flags.Lookup("profile"); c.haveProfile || !named.Changed || !takesProfile(c.cmd) {
		return nil
	}
	if a.profileName == "" {
		// A script's variable may be empty by mistake, and the current profile be another cluster.
		return usagef("--profile is empty").withHint(listProfiles)
	}
	c.haveProfile = true
	file, err := a.loadProfiles()
	if err != nil {
		return err
	}
	return c.use(file, a.profileName, !elsewhere)
}

// finish falls back on the current profile, if nothing else has named a cluster.
func (c *connection) finish() error {
	if !c.haveBrokers && takesProfile(c.cmd) {
		file, err := c.app.loadProfiles()
		switch {
		case err != nil:
			return err
		case file.Fault != nil:
			return profileError(file.Fault)
		case file.Current != "":
			if err := c.use(file, file.Current, true); err != nil {
				return err
			}
		}
	}
	if c.ownTimeout {
		// It is only another default: what waits without end unless --timeout is given still does.
		c.cmd.Root().PersistentFlags().Lookup("timeout").Changed = false
	}
	return nil
}

// use takes from a profile what no stronger source has set. Its credentials go only to its own
// addresses, and to those that are named beside it.
func (c *connection) use(file *profile.File, name string, withCredentials bool) error {
	a, flags := c.app, c.cmd.Root().PersistentFlags()
	p, ok := file.Find(name)
	if !ok {
		return unknownProfile(file, name)
	}
	if err := file.Check(p); err != nil {
		return profileError(err)
	}
	if !c.haveBrokers {
		a.brokers, a.profile = p.Brokers, name
		c.haveBrokers, flags.Lookup("brokers").Changed = true, true
	}
	if timeout := flags.Lookup("timeout"); p.Timeout > 0 && !timeout.Changed {
		a.timeout, timeout.Changed, c.ownTimeout = p.Timeout, true, true
	}
	if !withCredentials {
		return nil
	}
	values := file.Resolved(p, a.home())
	from := a.login.withoutOverridden(flags, func(f *pflag.Flag) ([]setting, error) {
		if values[f.Name] == "" {
			return nil, nil
		}
		return []setting{{source: "profile " + name, text: spellBool(f, values[f.Name])}}, nil
	})
	for _, key := range profile.SecurityKeys {
		if err := c.settings.apply(flags.Lookup(key), from); err != nil {
			return err
		}
	}
	return nil
}

func (a *app) home() string { return cmp.Or(a.getenv("HOME"), a.getenv("USERPROFILE")) }

func sortedSet(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

const listProfiles = "list profiles with: millrace profile list"

func (a *app) loadProfiles() (*profile.File, error) {
	file, err := profile.Load(profile.Path(a.getenv))
	return file, profileError(err)
}

// profileError says what to do about a file of profiles that cannot be read or written.
func profileError(err error) error {
	switch {
	case errors.As(err, new(*profile.Error)):
		return usagef("%s", err).withHint("correct the file in an editor; with -b HOST:PORT a command does not need it")
	case errors.As(err, new(*fs.PathError)):
		return advise(fmt.Errorf("profiles: %w", err), "the user needs to read and write it; XDG_CONFIG_HOME chooses another place")
	}
	return err
}

func unknownProfile(file *profile.File, name string) error {
	err := usagef("there is no profile %q", name)
	if len(file.Profiles) == 0 {
		return err.withHint("create it with: millrace profile create " + shellWord(name) + " -b HOST:PORT")
	}
	return err.withHint(strings.TrimSpace(nearest(name, file.Names()) + " " + listProfiles))
}

// completeProfiles offers the profiles that are not on the command line yet.
func (a *app) completeProfiles(_ *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	file, err := a.loadProfiles()
	if err != nil {
		return offer(nil, nil, typed)
	}
	return offer(file.Names(), args, typed)
}
