package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/profile"
)

// profileOutput is a profile in the JSON of the profile commands.
type profileOutput struct {
	Name        string   `json:"name"`
	Current     bool     `json:"current"`
	Brokers     []string `json:"brokers"`
	Timeout     string   `json:"timeout"` // empty: not set
	Description string   `json:"description"`
	Error       string   `json:"error,omitempty"` // why it cannot be used
	// Security has the keys for TLS and the login that are set, named as their flags.
	Security map[string]string `json:"security,omitempty"`
}

// profileListOutput is the JSON of profile list.
type profileListOutput struct {
	File     string          `json:"file"`
	Current  string          `json:"current"` // empty: none
	Profiles []profileOutput `json:"profiles"`
}

func newProfileCmd(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "profile",
		Short: "Keep the addresses of clusters by name, and switch between them",
		Long: `Keep the addresses of clusters by name, and switch between them.

A command connects to the first of these that is given: -b, -P, MILLRACE_BROKERS,
MILLRACE_PROFILE, the file of --config, the current profile, 127.0.0.1:9092. Profiles have no
effect on server and dev.

A profile also keeps the flags for TLS and the login, with the path of a password file and never
a password. With -b they count only if -P names the profile too.

They are kept in $XDG_CONFIG_HOME/millrace/profiles.yaml, or else in
~/.config/millrace/profiles.yaml. You may edit that file; these commands keep your comments.`,
		Args: cobra.ArbitraryArgs,
		RunE: runGroup,
	}
	c.AddCommand(newProfileCreateCmd(a), newProfileImportCmd(a), newProfileSetCmd(a), newProfileUseCmd(a), newProfileDeleteCmd(a), &cobra.Command{
		Use:   "list",
		Short: "List the profiles; * marks the current one",
		Example: `  millrace profile list
  millrace profile list --format json`,
		Args: exactly(0, "no argument"),
		RunE: func(*cobra.Command, []string) error { return a.listProfiles() },
	}, &cobra.Command{
		Use:   "show [NAME]",
		Short: "Show a profile, or the one that commands use now",
		Example: `  millrace profile show
  millrace profile show prod --format json`,
		Args:              atMostOne("the name of a profile"),
		ValidArgsFunction: byPosition(a.completeProfiles),
		RunE:              func(cmd *cobra.Command, args []string) error { return a.showProfile(cmd, args) },
	})
	return c
}

func (a *app) toProfileOutput(file *profile.File, p profile.Profile) profileOutput {
	out := profileOutput{Name: p.Name, Current: p.Name == file.Current, Brokers: orEmpty(p.Brokers), Description: p.Description}
	out.Security = file.Resolved(p, a.home())
	if p.Timeout > 0 {
		out.Timeout = p.Timeout.String()
	}
	if err := file.Check(p); err != nil {
		out.Error = err.Error()
	}
	return out
}

func (a *app) listProfiles() error {
	file, err := a.loadProfiles()
	if err != nil {
		return err
	}
	out := profileListOutput{File: file.Path, Current: file.Current, Profiles: []profileOutput{}}
	t := newTable("CURRENT", "NAME", "BROKERS", "DESCRIPTION")
	for _, p := range file.Profiles {
		shown, mark := a.toProfileOutput(file, p), ""
		if shown.Current {
			mark = "*"
		}
		out.Profiles = append(out.Profiles, shown)
		t.add(mark, p.Name, join(p.Brokers), p.Description)
	}
	if err := a.print(out, t.write); err != nil {
		return err
	}
	if file.Fault != nil {
		a.notef("%s", file.Fault)
	}
	for _, p := range out.Profiles {
		if p.Error != "" {
			a.notef("%s", p.Error)
		}
	}
	if len(out.Profiles) == 0 && a.format == "text" {
		a.notef("there is no profile yet; add one with: millrace profile create NAME -b HOST:PORT")
	}
	a.noteOverride(file.Current)
	return nil
}

func (a *app) showProfile(_ *cobra.Command, args []string) error {
	file, err := a.loadProfiles()
	if err != nil {
		return err
	}
	name := cmp.Or(strings.Join(args, ""), a.profileName, file.Current)
	if name == "" && file.Fault == nil {
		return advise(errors.New("no profile is in use"), "choose one with: millrace profile use NAME; "+listProfiles)
	}
	p, ok := file.Find(name)
	switch {
	case !ok && name == file.Current && file.Fault != nil:
		return profileError(file.Fault)
	case !ok:
		return unknownProfile(file, name)
	}
	if err := file.Check(p); err != nil {
		return profileError(err)
	}
	out := a.toProfileOutput(file, p)
	if len(args) == 0 {
		defer a.noteOverride(name)
	}
	return a.print(out, func(w io.Writer) {
		rows := [][2]string{
			{"NAME", out.Name}, {"CURRENT", fmt.Sprint(out.Current)}, {"BROKERS", join(out.Brokers)},
			{"TIMEOUT", out.Timeout}, {"DESCRIPTION", out.Description},
		}
		width := len("DESCRIPTION")
		for _, key := range profile.SecurityKeys {
			if value := out.Security[key]; value != "" {
				rows, width = append(rows, [2]string{strings.ToUpper(key), value}), max(width, len(key))
			}
		}
		for _, row := range append(rows, [2]string{"FILE", file.Path}) {
			fmt.Fprintf(w, "%-*s  %s\n", width, row[0], cmp.Or(escape(row[1]), "-"))
		}
	})
}

// noteOverride says when the environment or the file of --config keeps commands from a profile
// that the user takes to be in use.
func (a *app) noteOverride(name string) {
	if name == "" {
		return
	}
	for _, s := range a.settings.applied {
		if s.name == "--brokers" || s.name == "--bootstrap-server" || s.name == "--profile" && a.profileName != name {
			a.notef("%s is set, and comes before profile %s", s.source, name)
			return
		}
	}
}
