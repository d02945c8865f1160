package profile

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

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/profile"
)

// profileOptions are those of profile create and profile set.
type profileOptions struct {
	app         *app.App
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

func newProfileCreateCmd(a *app.App) *cobra.Command {
	o := profileOptions{app: a}
	c := &cobra.Command{
		Use:   "create NAME -b HOST:PORT,... [--timeout TIME] [--description TEXT] [--use]",
		Short: "Create a profile",
		Long: `Create a profile from this command line: -b, --timeout, and the flags for TLS and the
login, such as --tls-ca, --user and --password-file. The cluster need not be running. The profile becomes the current one only with --use.`,
		Example: `  millrace profile create local -b 127.0.0.1:9092 --use
  millrace profile create prod -b 10.0.0.1:9092,10.0.0.2:9092 --timeout 30s
  millrace profile create shop -b shop:9092 --tls-ca ca.crt --user alice`,
		Args: app.Exactly(1, "the name of a profile"),
		RunE: func(cmd *cobra.Command, args []string) error { return o.create(cmd, args[0]) },
	}
	c.Flags().StringVar(&o.description, "description", "", "what the cluster is for")
	c.Flags().BoolVar(&o.use, "use", false, "make it the current profile")
	app.CommandLineOnly(c, "description", "use")
	return c
}

func newProfileSetCmd(a *app.App) *cobra.Command {
	o := profileOptions{app: a}
	c := &cobra.Command{
		Use:   "set NAME [-b HOST:PORT,...] [--timeout TIME] [--description TEXT] [--unset KEY]...",
		Short: "Change a profile",
		Long:  "Change a profile. It also takes the flags for TLS and the login, such as --tls-ca and --user.",
		Example: `  millrace profile set prod -b 10.0.0.1:9092,10.0.0.4:9092
  millrace profile set prod --description 'the shop' --unset timeout`,
		Args:              app.Exactly(1, "the name of a profile"),
		ValidArgsFunction: app.ByPosition(a.CompleteProfiles),
		RunE:              func(cmd *cobra.Command, args []string) error { return o.set(cmd, args[0]) },
	}
	c.Flags().StringVar(&o.description, "description", "", "what the cluster is for")
	c.Flags().StringSliceVar(&o.unset, "unset", nil, "a key to take out of the profile, such as timeout or user")
	app.CommandLineOnly(c, "description", "unset")
	a.CompleteFlag(c, "unset", app.OneOf(optionalKeys...))
	return c
}

func (o *profileOptions) create(cmd *cobra.Command, name string) error {
	if err := profile.CheckName(name); err != nil {
		return app.Usagef("%s", err)
	}
	if !o.typed("brokers") {
		return app.Usagef("profile create needs the addresses of the cluster").WithHint("add -b HOST:PORT,...")
	}
	out, err := o.put(cmd, func(file *profile.File) (profile.Profile, error) {
		if _, exists := file.Find(name); exists {
			return profile.Profile{}, app.Advise(fmt.Errorf("profile %q already exists", name), "change it with: millrace profile set "+name+" -b HOST:PORT")
		}
		return profile.Profile{Name: name}, nil
	})
	if err != nil {
		return err
	}
	return printCreated(o.app, out)
}

func (o *profileOptions) set(cmd *cobra.Command, name string) error {
	var both []string
	for _, key := range o.unset {
		if !slices.Contains(optionalKeys, key) {
			return app.Usagef("--unset takes %s, not %q", strings.Join(optionalKeys, ", "), key)
		}
		if o.typed(key) {
			both = append(both, fmt.Sprintf("--%s contradicts --unset %[1]s", key))
		}
	}
	if len(both) > 0 {
		return app.Usagef("%s", strings.Join(both, "; ")).WithHint("leave one of them out")
	}
	if len(o.unset) == 0 && !o.typed("brokers") && !slices.ContainsFunc(optionalKeys, o.typed) {
		return app.Usagef("profile set needs something to change").WithHint("-b HOST:PORT,..., --timeout TIME, --description TEXT, --user NAME, --tls-ca FILE or --unset KEY")
	}
	out, err := o.put(cmd, func(file *profile.File) (profile.Profile, error) {
		p, exists := file.Find(name)
		if !exists {
			return p, app.UnknownProfile(file, name)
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
		o.app.Notef("%s", out.Error)
	}
	noteMissingFiles(o.app, out)
	return o.app.Print(out, func(w io.Writer) { fmt.Fprintf(w, "changed profile %s: %s\n", name, app.Join(out.Brokers)) })
}

// typed reports whether a flag is on the command line. What the environment happens to say is not
// written into a profile.
func (o *profileOptions) typed(flag string) bool {
	return o.app.Typed(flag) || flag == "brokers" && o.typed("bootstrap-server")
}

// put stores the profile that base gives, with what the command line says of it.
func (o *profileOptions) put(cmd *cobra.Command, base func(*profile.File) (profile.Profile, error)) (profileOutput, error) {
	a, name := o.app, ""
	brokers := strings.FieldsFunc(app.Join(a.Brokers), func(r rune) bool { return r == ',' })
	for i := range brokers {
		brokers[i] = strings.TrimSpace(brokers[i])
	}
	if _, err := profile.ParseBrokers(brokers); err != nil && o.typed("brokers") {
		return profileOutput{}, app.Usagef("%s", err).WithHint("write -b HOST:PORT, and separate several with commas")
	}
	file, err := updateProfiles(cmd.Context(), a, func(file *profile.File) error {
		p, err := base(file)
		if err != nil {
			return err
		}
		if o.typed("brokers") {
			p.Brokers = brokers
		}
		if o.typed("timeout") {
			p.Timeout = a.Timeout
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
	return toProfileOutput(a, file, p), nil
}

// security returns a profile's keys for TLS and the login, with what the command line says of them.
func (o *profileOptions) security(cmd *cobra.Command, old map[string]string) (values map[string]string, err error) {
	values = map[string]string{}
	for _, key := range profile.SecurityKeys {
		value := old[key]
		if o.typed(key) {
			if value = cmd.Flag(key).Value.String(); strings.Contains(value, "-----BEGIN") {
				return nil, app.Usagef("--%s takes the path of a file, and not its content", key)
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
	return values, app.CheckLogin(values)
}

// updateProfiles changes the file, and gives it as it then is.
func updateProfiles(ctx context.Context, a *app.App, change func(*profile.File) error) (*profile.File, error) {
	const lockWait = time.Minute // not --timeout, which here is a value for the profile
	path := profile.Path(a.Getenv)
	if path == "" {
		return nil, app.Advise(errors.New("there is no place for profiles: neither XDG_CONFIG_HOME nor HOME is set"), "set one of them to a directory")
	}
	ctx, cancel := context.WithTimeout(ctx, lockWait)
	defer cancel()
	file, err := profile.Update(ctx, path, change)
	return file, app.ProfileError(err)
}

func newProfileUseCmd(a *app.App) *cobra.Command {
	c := &cobra.Command{
		Use:   "use {NAME | - | --none}",
		Short: "Choose the profile for commands that name no cluster; - is the one before",
		Example: `  millrace profile use prod
  millrace profile use -
  millrace profile use --none`,
		Args:              app.AtMostOne("the name of a profile"),
		ValidArgsFunction: app.ByPosition(a.CompleteProfiles),
	}
	none := c.Flags().Bool("none", false, "use no profile: connect to 127.0.0.1:9092")
	app.CommandLineOnly(c, "none")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		name := strings.Join(args, "")
		switch {
		case *none && len(args) > 0:
			return app.Usagef("--none contradicts the name %q", name).WithHint("leave one of them out")
		case !*none && name == "":
			return app.Usagef("profile use needs the name of a profile, - or --none").WithHint(app.HintListProfiles)
		}
		return useProfile(cmd.Context(), a, name)
	}
	return c
}

func useProfile(ctx context.Context, a *app.App, name string) error {
	file, err := updateProfiles(ctx, a, func(file *profile.File) error {
		if name == "-" {
			if name = file.Previous; name == "" {
				return app.Advise(errors.New("there is no previous profile"), "name one, or choose none with --none; "+app.HintListProfiles)
			}
		}
		if p, exists := file.Find(name); exists {
			if err := file.Check(p); err != nil {
				return err
			}
		} else if name != "" {
			return app.UnknownProfile(file, name)
		}
		file.Use(name)
		return nil
	})
	if err != nil {
		return err
	}
	defer a.NoteOverride(name)
	return a.Print(profileUseOutput{file.Current, file.Previous}, func(w io.Writer) {
		if p, ok := file.Find(name); ok {
			fmt.Fprintf(w, "now using profile %s: %s\n", app.Escape(name), app.Join(p.Brokers))
		} else {
			fmt.Fprintln(w, "now using no profile")
		}
	})
}

func newProfileDeleteCmd(a *app.App) *cobra.Command {
	return &cobra.Command{
		Use:   "delete NAME...",
		Short: "Delete profiles; their clusters are not touched",
		Example: `  millrace profile delete staging
  millrace profile delete old-1 old-2`,
		Args:              app.AtLeastOne("the name of a profile"),
		ValidArgsFunction: a.CompleteProfiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			return deleteProfiles(cmd.Context(), a, app.SortedSet(args))
		},
	}
}

// deleteProfiles deletes all or none. It prints their addresses, so that a mistake can be undone.
func deleteProfiles(ctx context.Context, a *app.App, names []string) error {
	var report strings.Builder
	file, err := updateProfiles(ctx, a, func(file *profile.File) error {
		current := file.Current
		for _, name := range names {
			p, exists := file.Find(name)
			if !exists {
				return app.UnknownProfile(file, name)
			}
			file.Delete(name)
			fmt.Fprintf(&report, "deleted profile %s (%s)\n", app.Escape(name), cmp.Or(app.Join(p.Brokers), "no brokers"))
		}
		if current != file.Current {
			report.WriteString("now using no profile\n")
		}
		return nil
	})
	if err != nil {
		return err
	}
	return a.Print(profileDeleteOutput{names, file.Current}, func(w io.Writer) { io.WriteString(w, report.String()) })
}
