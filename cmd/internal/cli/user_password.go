package cli

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/credentials"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/admin"
)

// passwordOptions are those of user create and user password.
type passwordOptions struct {
	app            *app
	file, output   string
	prompt         bool
	superuser, yes bool
}

// passwordOutput is the JSON of user create and user password.
type passwordOutput struct {
	Name         string `json:"name"`
	Password     string `json:"password,omitempty"`      // only one that was generated, and not written to a file
	PasswordFile string `json:"password_file,omitempty"` // that of -o
}

const passwordHelp = `The password is generated and shown once, or written to the new file of -o. To choose it, use --prompt or --new-password-file. It serves SCRAM-SHA-256, SCRAM-SHA-512 and PLAIN.`

func newUserCreateCmd(a *app) *cobra.Command {
	o := passwordOptions{app: a}
	c := o.command(&cobra.Command{
		Use:   "create NAME [--superuser] [-o FILE | --prompt | --new-password-file FILE]",
		Short: "Create a user",
		Long:  "Create a user.\n\n" + passwordHelp,
		Example: `  millrace user create alice
  millrace user create billing -o billing.password
  millrace user create carol --superuser --prompt`,
		RunE: func(cmd *cobra.Command, args []string) error { return o.create(cmd.Context(), userName(args[0])) },
	})
	c.Flags().BoolVar(&o.superuser, "superuser", false, "no ACL restricts the user")
	commandLineOnly(c, "superuser")
	return c
}

func newUserPasswordCmd(a *app) *cobra.Command {
	o := passwordOptions{app: a}
	c := o.command(&cobra.Command{
		Use:   "password NAME [-o FILE | --prompt | --new-password-file FILE] [-y]",
		Short: "Replace a user's password",
		Long:  "Replace a user's password. Open connections stay, and new ones need the new password.\n\n" + passwordHelp,
		Example: `  millrace user password alice --prompt
  millrace user password billing -o billing-2.password`,
		ValidArgsFunction: byPosition(a.completeUsers()),
		RunE:              func(cmd *cobra.Command, args []string) error { return o.replace(cmd.Context(), userName(args[0])) },
	})
	c.Flags().BoolVarP(&o.yes, "yes", "y", false, "do not ask before a generated password replaces the old one")
	return c
}

func (o *passwordOptions) command(c *cobra.Command) *cobra.Command {
	c.Args = namesSomebody(func(cmd *cobra.Command, args []string) error {
		if len(args) > 1 {
			return usagef("%s takes the name of one user, and no password", cmd.CommandPath()).withHint(hintNewPassword)
		}
		return exactly(1, "the name of a user")(cmd, args)
	})
	c.Flags().StringVarP(&o.output, "output", "o", "", "write the generated password to this new file, and do not show it")
	c.Flags().BoolVar(&o.prompt, "prompt", false, "ask for the password")
	c.Flags().StringVar(&o.file, "new-password-file", "", "take the password from this file; - for standard input")
	commandLineOnly(c, "output", "prompt", "new-password-file")
	c.SetFlagErrorFunc(withFlagHints(map[string]string{"password": hintNewPassword, "new-password": hintNewPassword, "p": hintNewPassword}))
	return c
}

const hintNewPassword = "choose the user's password with --prompt or --new-password-file FILE, or leave it out to get one generated"

func (o *passwordOptions) generates() bool { return !o.prompt && o.file == "" }

func (o *passwordOptions) check(cmdName, name string) error {
	if err := metadata.CheckUserName(name); err != nil {
		return usagef("%s", err)
	}
	switch {
	case cmdName == "create" && (strings.Contains(name, ":") || strings.TrimSpace(name) != name):
		return usagef("the name has a colon, or a space at one end, which logins over HTTP and in files cannot have").withHint(hintNewPassword)
	case o.prompt && o.file != "", o.output != "" && !o.generates():
		return usagef("-o, --prompt and --new-password-file exclude each other").withHint("give one of them")
	case o.output == "-":
		return usagef("-o takes the name of a new file").withHint("leave it out to see the password; a script reads it with --format json")
	case o.prompt && o.app.ReadPassword == nil:
		return usagef("--prompt needs a terminal").withHint("pipe the password in with --new-password-file -")
	case o.file == "-" && o.app.Terminal:
		return usagef("--new-password-file - would show the password as it is typed").withHint("use --prompt")
	}
	return nil
}

// choose returns the new password.
func (o *passwordOptions) choose(ctx context.Context, name string) (password string, err error) {
	a := o.app
	switch {
	case o.generates():
		return rand.Text(), nil
	case o.prompt:
		if password, err = a.askPassword(ctx, fmt.Sprintf("New password of %s: ", name)); err != nil {
			return "", err
		}
		if again, err := a.askPassword(ctx, "The same again: "); err != nil || again != password {
			return "", usagef("the two passwords differ, nothing was changed").withHint("run the command again")
		}
	case o.file == "-":
		if password, err = credentials.Read(a.In); err != nil {
			return "", usagef("standard input: %s", err).withHint("pipe in one line with the password")
		}
	default:
		if password, err = a.readSecret("--new-password-file", o.file); err != nil {
			return "", err
		}
	}
	if oddity := credentials.Oddity(password); oddity != "" {
		a.notef("the new password %s", oddity)
	}
	return password, nil
}

// set chooses the password and has change send it. The file of -o is written first, so that no
// password is in force that nobody knows.
func (o *passwordOptions) set(ctx context.Context, name string, change func(context.Context, *admin.Service, string) error) (passwordOutput, error) {
	out := passwordOutput{Name: name, PasswordFile: o.output}
	password, err := o.choose(ctx, name)
	if err != nil {
		return out, err
	}
	if o.generates() && o.output == "" {
		out.Password = password
	}
	return out, o.app.request(ctx, func(ctx context.Context, c *client.Client) error {
		if o.output != "" {
			if err := createPrivate(o.output, func(w io.Writer) error { _, err := fmt.Fprintln(w, password); return err }); err != nil {
				return advise(err, "name a new file in a directory that you may write with -o").named(codeOutput)
			}
		}
		err := change(ctx, service(c), password)
		if rejection, ok := errors.AsType[*admin.Error](err); ok && !rejection.Code.Retriable && o.output != "" {
			os.Remove(o.output) // after any other error the password may be in force
		}
		return aboutUser(ctx, c, name, err)
	})
}

func (o *passwordOptions) create(ctx context.Context, name string) error {
	if err := o.check("create", name); err != nil {
		return err
	}
	out, err := o.set(ctx, name, func(ctx context.Context, s *admin.Service, password string) error {
		return s.CreateUser(ctx, name, password, admin.UserOptions{Superuser: o.superuser})
	})
	if err != nil {
		return err
	}
	if o.superuser {
		return o.print(out, "created superuser")
	}
	if o.app.format == "text" {
		defer o.app.notef("allow it something with: %s", grantExample(name))
	}
	return o.print(out, "created user")
}

func (o *passwordOptions) replace(ctx context.Context, name string) error {
	a := o.app
	if err := o.check("password", name); err != nil {
		return err
	}
	if o.generates() && o.output == "" { // the user may expect to be asked for one
		err := a.confirm(o.yes, fmt.Sprintf("Replace the password of %s with a generated one?", name))
		if usage, ok := errors.AsType[*usageError](err); ok {
			return usage.withHint("add -y for a generated password, or one of -o and --new-password-file")
		} else if err != nil {
			return err
		}
	}
	out, err := o.set(ctx, name, func(ctx context.Context, s *admin.Service, password string) error {
		return s.SetPassword(ctx, name, password)
	})
	if errors.Is(err, kerr.ClusterAuthorizationFailed) && a.login.user == name { // the usual hint would grant far more
		return advise(err, "users cannot change their own password; ask an administrator to run: millrace user password "+shellWord(name))
	} else if err != nil {
		return err
	}
	if own := a.login; own.user == name && own.passwordFile != "" && own.passwordFile != o.file {
		defer a.notef("you log in as this user, and %s still has the old password", own.passwordFile)
	}
	return o.print(out, "changed the password of")
}

func (o *passwordOptions) print(out passwordOutput, did string) error {
	return o.app.print(out, func(w io.Writer) {
		fmt.Fprintf(w, "%s %s\n", did, escape(out.Name))
		if out.Password != "" {
			fmt.Fprintf(w, "password (shown only now): %s\n", out.Password)
		} else if out.PasswordFile != "" {
			fmt.Fprintf(w, "wrote the password to %s\n", escape(out.PasswordFile))
		}
	})
}
