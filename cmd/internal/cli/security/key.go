package security

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/server/security"
)

func newSecurityKeyCmd(a *app.App) *cobra.Command {
	return a.Declare(app.Traits{Local: true}, &cobra.Command{
		Use:   "key FILE",
		Short: "Write a key that encrypts the archive and backups, or rotate it",
		Long: `Write a key that encrypts the archive and backups, or rotate it.

If the file exists, the new key becomes its first. The first key encrypts, and the others only read. Give the file to all brokers as --archive-key-file, and to backup, restore and archive as --key-file.`,
		Example: "  millrace security key archive.key\n  millrace security key archive.key --format json",
		Args:    app.Exactly(1, "the file for the key"),
		RunE: func(_ *cobra.Command, args []string) error {
			if args[0] == "" || args[0] == "-" {
				return app.Usagef("the key needs a file").WithHint("such as: millrace security key archive.key")
			}

			ids, err := security.AddArchiveKey(args[0])
			if err != nil {
				return app.Advise(err, "mend that file, or name another")
			}

			out := keyOutput{File: args[0], KeyID: ids[0], OlderKeyIDs: ids[1:]}
			return a.Print(out, out.write)
		},
	})
}

// keyOutput is the JSON of security key. It has no secret.
type keyOutput struct {
	File        string   `json:"file"`
	KeyID       string   `json:"key_id"`
	OlderKeyIDs []string `json:"older_key_ids"`
}

func (k keyOutput) write(w io.Writer) {
	if len(k.OlderKeyIDs) == 0 {
		fmt.Fprintf(w, "wrote %s, with key %s\n", app.Escape(k.File), k.KeyID)
	} else {
		fmt.Fprintf(w, "added key %s to %s, before %s\n", k.KeyID, app.Escape(k.File), strings.Join(k.OlderKeyIDs, ", "))
		fmt.Fprintln(w, "the archive takes it once all brokers have restarted with this file")
	}
	fmt.Fprintln(w, "keep a copy away from the brokers and the archive: nothing that it encrypts can be read without it")
}
