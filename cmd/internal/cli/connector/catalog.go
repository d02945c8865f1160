package connector

import (
	"errors"
	"log/slog"
	"net"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/connector"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/catalog"
)

// catalogOptions are the flags of the Iceberg catalog.
type catalogOptions struct{ catalog.Config }

func (o *catalogOptions) addFlags(c *cobra.Command) {
	c.Flags().StringVar(&o.Address, "catalog-addr", "", "serve the tables as an Iceberg REST catalog at this `HOST:PORT`")
	c.Flags().StringVar(&o.CertificateFile, "catalog-tls-cert", "", "a PEM `FILE` with the catalog's certificate")
	c.Flags().StringVar(&o.KeyFile, "catalog-tls-key", "", "a PEM `FILE` with its key, unless the certificate's file has that")
	c.Flags().StringVar(&o.TokenFile, "catalog-token-file", "", "a `FILE` with the token that the catalog's clients must send")

	c.PreRunE = func(*cobra.Command, []string) error { return refuseEmptyFiles(c) }
}

// refuseEmptyFiles keeps a shell variable that is not set from turning off the catalog's token or TLS.
func refuseEmptyFiles(c *cobra.Command) error {
	for _, name := range []string{"catalog-tls-cert", "catalog-token-file"} {
		flag := c.Flags().Lookup(name)
		if flag.Changed && flag.Value.String() == "" {
			return app.Usagef("--%s is empty", name).WithHint("name a file, or leave the flag out")
		}
	}
	return nil
}

// serve starts the catalog if a flag asks for it.
func (o *catalogOptions) serve(connectors []connector.Declared, log *slog.Logger) (stop func(), err error) {
	if o.Config == (catalog.Config{}) {
		return func() {}, nil
	}

	server, err := catalog.Start(o.Config, iceberg.CatalogTables(connectors), log)
	if errors.As(err, new(*net.OpError)) {
		return nil, app.Advise(err, "name a free port of this machine, such as 127.0.0.1:8181").Named(app.CodeListen)
	}
	if err != nil {
		return nil, app.Usagef("%v", err)
	}
	return server.Stop, nil
}
