package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/profile"
)

// profileOptions are those of profile create and profile set.
type profileOptions struct {
	app         *app
	description string
	use         bool
	unset       []string
}

// profileUseOutput is the JSON of profile use. An empty name stands for no profile.
type profileUseOutput struct {
	Current  string `json:"current"`
	Previous string `json:"previous"`
}

// profileDeleteOutput is the JSON of profile delete.
type profileDeleteOutput struct {
	Deleted []string `json:"deleted"`
	Current string   `json:"current"`
}

// optionalKeys are those that a profile can do without.
var optionalKeys = append([]string{"timeout", "description"}, profile.SecurityKeys...)

func newProfileCreateCmd(a *app) *cobra.Command {
	o := profileOptions{app: a}
	c := &cobra.Command{
		Use:   "create NAME -b HOST:PORT,... [--timeout TIME] [--description TEXT] [--use]",
		Short: "Create a profile",
		Long: `Create a profile from this command line: -b, --timeout, and the flags for TLS and the
login, such as --tls-ca, --user and --password-file. The cluster need not be running. The profile becomes the current one only with --use.`,
		Example: `  millrace profile create local -b 127.0.0.1:9092 --use
  millrace profile create prod -b 10.0.0.1:9092,10.0.0.2:9092 --timeout 30s
  millrace profile create shop -b shop:9092 --tls-ca ca.crt --user alice`,
		Args: exactly(1, "the name of a profile"),
		RunE: func(cmd *cobra.Command, args []string) error { return o.create(cmd, args[0]) },
	}
	c.Flags().StringVar(&o.description, "description", "", "what the cluster is for")
	c.Flags().BoolVar(&o.use, "use", false, "make it the current profile")
	commandLineOnly(c, "description", "use")
	return c
}

func newProfileSetCmd(a *app) *cobra.Command {
	o := profileOptions{app: a}
	c := &cobra.Command{
		Use:   "set NAME [-b HOST:PORT,...] [--timeout TIME] [--description TEXT] [--unset KEY]...",
		Short: "Change a profile",
		Long:  "Change a profile. It also takes the flags for TLS and the login, such as --tls-ca and --user.",
		Example: `  millrace profile set prod -b 10.0.0.1:9092,10.0.0.4:9092
  millrace profile set prod --description 'the shop' --unset timeout`,
		Args:              exactly(1, "the name of a profile"),
		ValidArgsFunction: byPosition(a.completeProfiles),
		RunE:              func(cmd *cobra.Command, args []string) error { return o.set(cmd, args[0]) },
	}
	c.Flags().StringVar(&o.description, "description", "", "what the cluster is for")
	c.Flags().StringSliceVar(&o.unset, "unset", nil, "a key to take out of the profile, such as timeout or user")
	commandLineOnly(c, "description", "unset")
	a.completeFlag(c, "unset", oneOf(optionalKeys...))
	return c
}

func (o *profileOptions) create(cmd *cobra.Command, name string) error {
	if err := profile.CheckName(name); err != nil {
		return usagef("%s", err)
	}
	if !o.typed("brokers") {
		return usagef("profile create needs the addresses of the cluster").withHint("add -b HOST:PORT,...")
	}
	out, err := o.put(cmd, func(file *profile.File) (profile.Profile, error) {
		if _, exists := file.Find(name); exists {
			return profile.Profile{}, advise(fmt.Errorf("profile %q already exists", name), "change it with: millrace profile set "+name+" -b HOST:PORT")
		}
		return profile.Profile{Name: name}, nil
	})
	if err != nil {
		return err
	}
	return o.app.printCreated(out)
}

func (o *profileOptions) set(cmd *cobra.Command, name string) error {
	var both []string
	for _, key := range o.unset {
		if !slices.Contains(optionalKeys, key) {
			return usagef("--unset takes %s, not %q", strings.Join(optionalKeys, ", "), key)
		}
		if o.typed(key) {
			both = append(both, fmt.Sprintf("--%s contradicts --unset %[1]s", key))
		}
	}
	if len(both) > 0 {
		return usagef("%s", strings.Join(both, "; ")).withHint("leave one of them out")
	}
	if len(o.unset) == 0 && !o.typed("brokers") && !slices.ContainsFunc(optionalKeys, o.typed) {
		return usagef("profile set needs something to change").withHint("-b HOST:PORT,..., --timeout TIME, --description TEXT, --user NAME, --tls-ca FILE or --unset KEY")
	}
	out, err := o.put(cmd, func(file *profile.File) (profile.Profile, error) {
		p, exists := file.Find(name)
		if !exists {
			return p, unknownProfile(file, name)
		}
		if slices.Contains(o.unset, "timeout") {
			p.Timeout = 0
		}
		if slices.Contains(o.unset, "description") {
			p.Description = ""
		}
		return p, nil
	})
	if err != nil {
		return err
	}
	if out.Error != "" {
		o.app.notef("%s", out.Error)
	}
	o.app.noteMissingFiles(out)
	return o.app.print(out, func(w io.Writer) { fmt.Fprintf(w, "changed profile %s: %s\n", name, join(out.Brokers)) })
}

// typed reports whether a flag is on the command line. What the environment happens to say is not
// written into a profile.
func (o *profileOptions) typed(flag string) bool {
	return o.app.typed(flag) || flag == "brokers" && o.typed("bootstrap-server")
}

// put stores the profile that base gives, with what the command line says of it.
func (o *profileOptions) put(cmd *cobra.Command, base func(*profile.File) (profile.Profile, error)) (profileOutput, error) {
	a, name := o.app, ""
	brokers := strings.FieldsFunc(join(a.brokers), func(r rune) bool { return r == ',' })
	for i := range brokers {
		brokers[i] = strings.TrimSpace(brokers[i])
	}
	if _, err := profile.ParseBrokers(brokers); err != nil && o.typed("brokers") {
		return profileOutput{}, usagef("%s", err).withHint("write -b HOST:PORT, and separate several with commas")
	}
	file, err := a.updateProfiles(cmd.Context(), func(file *profile.File) error {
		p, err := base(file)
		if err != nil {
			return err
		}
		if o.typed("brokers") {
			p.Brokers = brokers
		}
		if o.typed("timeout") {
			p.Timeout = a.timeout
		}
		if o.typed("description") {
			p.Description = o.description
		}
		if p.Security, err = o.security(cmd, p.Security); err != nil {
			return err
		}
		file.Put(p)
		if name = p.Name; o.use {
			file.Use(name)
		}
		return nil
	})
	if err != nil {
		return profileOutput{}, err
	}
	p, _ := file.Find(name)
	return a.toProfileOutput(file, p), nil
}

// security returns a profile's keys for TLS and the login, with what the command line says of them.
func (o *profileOptions) security(cmd *cobra.Command, old map[string]string) (values map[string]string, err error) {
	values = map[string]string{}
	for _, key := range profile.SecurityKeys {
		value := old[key]
		if o.typed(key) {
			if value = cmd.Flag(key).Value.String(); strings.Contains(value, "-----BEGIN") {
				return nil, usagef("--%s takes the path of a file, and not its content", key)
			}
			if value != "" && slices.Contains(profile.PathKeys, key) {
				if value, err = filepath.Abs(value); err != nil {
					return nil, err
				}
			}
		}
		if value != "" && !slices.Contains(o.unset, key) {
			values[key] = value
		}
	}
	return values, checkLogin(values)
}

// updateProfiles changes the file, and gives it as it then is.
func (a *app) updateProfiles(ctx context.Context, change func(*profile.File) error) (*profile.File, error) {
	const lockWait = time.Minute // not --timeout, which here is a value for the profile
	path := profile.Path(a.getenv)
	if path == "" {
		return nil, advise(errors.New("there is no place for profiles: neither XDG_CONFIG_HOME nor HOME is set"), "set one of them to a directory")
	}
	ctx, cancel := context.WithTimeout(ctx, lockWait)
	defer cancel()
	file, err := profile.Update(ctx, path, change)
	return file, profileError(err)
}

func newProfileUseCmd(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "use {NAME | - | --none}",
		Short: "Choose the profile for commands that name no cluster; - is the one before",
		Example: `  millrace profile use prod
  millrace profile use -
  millrace profile use --none`,
		Args:              atMostOne("the name of a profile"),
		ValidArgsFunction: byPosition(a.completeProfiles),
	}
	none := c.Flags().Bool("none", false, "use no profile: connect to 127.0.0.1:9092")
	commandLineOnly(c, "none")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		name := strings.Join(args, "")
		switch {
		case *none && len(args) > 0:
			return usagef("--none contradicts the name %q", name).withHint("leave one of them out")
		case !*none && name == "":
			return usagef("profile use needs the name of a profile, - or --none").withHint(listProfiles)
		}
		return a.useProfile(cmd.Context(), name)
	}
	return c
}

func (a *app) useProfile(ctx context.Context, name string) error {
	file, err := a.updateProfiles(ctx, func(file *profile.File) error {
		if name == "-" {
			if name = file.Previous; name == "" {
				return advise(errors.New("there is no previous profile"), "name one, or choose none with --none; "+listProfiles)
			}
		}
		if p, exists := file.Find(name); exists {
			if err := file.Check(p); err != nil {
				return err
			}
		} else if name != "" {
			return unknownProfile(file, name)
		}
		file.Use(name)
		return nil
	})
	if err != nil {
		return err
	}
	defer a.noteOverride(name)
	return a.print(profileUseOutput{file.Current, file.Previous}, func(w io.Writer) {
		if p, ok := file.Find(name); ok {
			fmt.Fprintf(w, "now using profile %s: %s\n", escape(name), join(p.Brokers))
		} else {
			fmt.Fprintln(w, "now using no profile")
		}
	})
}

func newProfileDeleteCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "delete NAME...",
		Short: "Delete profiles; their clusters are not touched",
		Example: `  millrace profile delete staging
  millrace profile delete old-1 old-2`,
		Args:              atLeastOne("the name of a profile"),
		ValidArgsFunction: a.completeProfiles,
		RunE:              func(cmd *cobra.Command, args []string) error { return a.deleteProfiles(cmd.Context(), sortedSet(args)) },
	}
}

// deleteProfiles deletes all or none. It prints their addresses, so that a mistake can be undone.
func (a *app) deleteProfiles(ctx context.Context, names []string) error {
	var report strings.Builder
	file, err := a.updateProfiles(ctx, func(file *profile.File) error {
		current := file.Current
		for _, name := range names {
			p, exists := file.Find(name)
			if !exists {
				return unknownProfile(file, name)
			}
			file.Delete(name)
			fmt.Fprintf(&report, "deleted profile %s (%s)\n", escape(name), cmp.Or(join(p.Brokers), "no brokers"))
		}
		if current != file.Current {
			report.WriteString("now using no profile\n")
		}
		return nil
	})
	if err != nil {
		return err
	}
	return a.print(profileDeleteOutput{names, file.Current}, func(w io.Writer) { io.WriteString(w, report.String()) })
}
