package profile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/profile"
)

func newProfileImportCmd(a *app.App) *cobra.Command {
	var use, replace bool
	c := &cobra.Command{
		Use:   "import NAME FILE [--use] [--replace]",
		Short: "Create a profile from a client file",
		Long: `Create a profile from a client file, such as "millrace security init" writes.

The file is YAML with the keys of a profile: brokers, tls-ca, user, password-file and so on. Its paths are relative to the file. The profile points to the files that it names, so leave those in place. A script can use the same file without a profile, with --config FILE.`,
		Example: `  millrace profile import prod admin.yaml --use
  millrace profile import prod admin.yaml --replace`,
		Args:              app.Exactly(2, "the name of a profile and a file"),
		ValidArgsFunction: app.ByPosition(app.OneOf(), app.CompleteFiles),
	}
	c.Flags().BoolVar(&use, "use", false, "make it the current profile")
	c.Flags().BoolVar(&replace, "replace", false, "replace a profile of that name")
	app.CommandLineOnly(c, "use", "replace")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		name := args[0]
		if err := profile.CheckName(name); err != nil {
			return app.Usagef("%s", err).WithHint("usage: " + cmd.UseLine())
		}
		p, err := profile.Import(name, args[1], a.Home())
		if errors.As(err, new(*fs.PathError)) {
			return app.Usagef("%s", err).WithHint("usage: " + cmd.UseLine())
		} else if err != nil {
			return app.Usagef("%s", err).WithHint("a client file is YAML with the keys brokers, tls-ca, user and password-file")
		}
		file, err := updateProfiles(cmd.Context(), a, func(file *profile.File) error {
			if _, exists := file.Find(name); exists && !replace {
				return app.Advise(fmt.Errorf("profile %q already exists", name), "choose another name, or add --replace")
			}
			if file.Put(p); use {
				file.Use(name)
			}
			return nil
		})
		if err != nil {
			return err
		}
		return printCreated(a, toProfileOutput(a, file, p))
	}
	return c
}

func printCreated(a *app.App, out profileOutput) error {
	noteMissingFiles(a, out)
	if out.Current {
		defer a.NoteOverride(out.Name)
	}
	return a.Print(out, func(w io.Writer) {
		fmt.Fprintf(w, "created profile %s: %s\n", out.Name, app.Join(out.Brokers))
		if out.Current {
			fmt.Fprintf(w, "now using profile %s\n", out.Name)
		} else {
			fmt.Fprintf(w, "use it with -P %s, or from now on with: millrace profile use %[1]s\n", out.Name)
		}
	})
}

// noteMissingFiles is no error, because a secret may be mounted later.
func noteMissingFiles(a *app.App, out profileOutput) {
	for _, key := range profile.PathKeys {
		if path := out.Security[key]; path != "" && !app.IsRegular(path) {
			a.Notef("%s: there is no file %s", key, path)
		}
	}
}
