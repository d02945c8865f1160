package app

import (
	"context"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/credentials"
	"github.com/millrace/millrace/server/admin"
)

// OpenWithCurrentLogin connects as [App.Open] does, but reads the password file and the files for TLS
// again. It is for a command that outlives its password or certificate, and is safe for concurrent use.
func (a *App) OpenWithCurrentLogin(ctx context.Context, options ...client.Option) (*client.Client, error) {
	current, err := a.Credentials()
	if err != nil {
		return nil, err
	}

	a.Login.rereadPassword(&current)
	a.Login.rereadTLS(&current)
	return a.OpenAs(ctx, current, options...)
}

// rereadPassword takes the password that is in its file now. For a pipe, and for a file that is unusable,
// as in the middle of a change, the first one stands.
func (l *LoginFlags) rereadPassword(c *credentials.Credentials) {
	isFromFile := c.User != "" && l.password == ""
	if !isFromFile || !IsRegular(l.PasswordFile) {
		return
	}

	password, err := credentials.ReadFile(l.PasswordFile)
	if err == nil {
		c.Secret = func() string { return password }
	}
}

// rereadTLS does the same for the CA, the certificate and its key.
func (l *LoginFlags) rereadTLS(c *credentials.Credentials) {
	if c.TLS == nil {
		return
	}
	for _, path := range []string{l.ca, l.certificate, l.key} {
		if path != "" && !IsRegular(path) {
			return
		}
	}

	config, err := admin.ClientTLS(l.ca, l.certificate, l.key)
	if err == nil {
		c.TLS = config
	}
}
