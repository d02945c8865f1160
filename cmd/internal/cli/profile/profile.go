// Package profile has the commands that show and change profiles. Package app applies a profile,
// and cmd/internal/profile stores it.
package profile

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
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

// NewCmd returns millrace profile.
func NewCmd(a *app.App) *cobra.Command {
	c := a.Declare(app.Traits{Heading: app.SetUpProgram, Local: true}, &cobra.Command{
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
		RunE: app.RunGroup,
	})
	c.AddCommand(newProfileCreateCmd(a), newProfileImportCmd(a), newProfileSetCmd(a), newProfileUseCmd(a), newProfileDeleteCmd(a), &cobra.Command{
		Use:   "list",
		Short: "List the profiles; * marks the current one",
		Example: `  millrace profile list
  millrace profile list --format json`,
		Args: app.Exactly(0, "no argument"),
		RunE: func(*cobra.Command, []string) error { return listProfiles(a) },
	}, &cobra.Command{
		Use:   "show [NAME]",
		Short: "Show a profile, or the one that commands use now",
		Example: `  millrace profile show
  millrace profile show prod --format json`,
		Args:              app.AtMostOne("the name of a profile"),
		ValidArgsFunction: app.ByPosition(a.CompleteProfiles),
		RunE:              func(cmd *cobra.Command, args []string) error { return showProfile(a, cmd, args) },
	})
	return c
}

func toProfileOutput(a *app.App, file *profile.File, p profile.Profile) profileOutput {
	out := profileOutput{Name: p.Name, Current: p.Name == file.Current, Brokers: app.OrEmpty(p.Brokers), Description: p.Description}
	out.Security = file.Resolved(p, a.Home())
	if p.Timeout > 0 {
		out.Timeout = p.Timeout.String()
	}
	if err := file.Check(p); err != nil {
		out.Error = err.Error()
	}
	return out
}

func listProfiles(a *app.App) error {
	file, err := a.LoadProfiles()
	if err != nil {
		return err
	}
	out := profileListOutput{File: file.Path, Current: file.Current, Profiles: []profileOutput{}}
	t := app.NewTable("CURRENT", "NAME", "BROKERS", "DESCRIPTION")
	for _, p := range file.Profiles {
		shown, mark := toProfileOutput(a, file, p), ""
		if shown.Current {
			mark = "*"
		}
		out.Profiles = append(out.Profiles, shown)
		t.Add(mark, p.Name, app.Join(p.Brokers), p.Description)
	}
	if err := a.Print(out, t.Write); err != nil {
		return err
	}
	if file.Fault != nil {
		a.Notef("%s", file.Fault)
	}
	for _, p := range out.Profiles {
		if p.Error != "" {
			a.Notef("%s", p.Error)
		}
	}
	if len(out.Profiles) == 0 && a.Format == "text" {
		a.Notef("there is no profile yet; add one with: millrace profile create NAME -b HOST:PORT")
	}
	a.NoteOverride(file.Current)
	return nil
}

func showProfile(a *app.App, _ *cobra.Command, args []string) error {
	file, err := a.LoadProfiles()
	if err != nil {
		return err
	}
	name := cmp.Or(strings.Join(args, ""), a.ProfileName, file.Current)
	if name == "" && file.Fault == nil {
		return app.Advise(errors.New("no profile is in use"), "choose one with: millrace profile use NAME; "+app.HintListProfiles)
	}
	p, ok := file.Find(name)
	switch {
	case !ok && name == file.Current && file.Fault != nil:
		return app.ProfileError(file.Fault)
	case !ok:
		return app.UnknownProfile(file, name)
	}
	if err := file.Check(p); err != nil {
		return app.ProfileError(err)
	}
	out := toProfileOutput(a, file, p)
	if len(args) == 0 {
		defer a.NoteOverride(name)
	}
	return a.Print(out, func(w io.Writer) {
		rows := [][2]string{
			{"NAME", out.Name}, {"CURRENT", fmt.Sprint(out.Current)}, {"BROKERS", app.Join(out.Brokers)},
			{"TIMEOUT", out.Timeout}, {"DESCRIPTION", out.Description},
		}
		width := len("DESCRIPTION")
		for _, key := range profile.SecurityKeys {
			if value := out.Security[key]; value != "" {
				rows, width = append(rows, [2]string{strings.ToUpper(key), value}), max(width, len(key))
			}
		}
		for _, row := range append(rows, [2]string{"FILE", file.Path}) {
			fmt.Fprintf(w, "%-*s  %s\n", width, row[0], cmp.Or(app.Escape(row[1]), "-"))
		}
	})
}
