// Package catalog serves tables as a read-only Iceberg REST catalog, as Iceberg's
// rest-catalog-open-api.yaml defines it. It keeps no state: each request asks a [Table].
//
// This file starts the server. routes.go answers the requests, login.go decides who may send them, and
// files.go reads the token and the certificate. docs/internals/tables.md has the rules.
package catalog

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/httpguard"
	"github.com/millrace/millrace/internal/rules"
)

const (
	// maxConnections leaves file descriptors to the connectors of the same process.
	maxConnections = 128
	// readTimeout bounds the arrival of a whole request, loadTimeout the wait for a store, and
	// writeTimeout all from the request's header to the end of the response.
	readTimeout  = 10 * time.Second
	loadTimeout  = 20 * time.Second
	writeTimeout = time.Minute
	// listTimeout is short, since one store that is down delays the list of all tables.
	listTimeout = 2 * time.Second
)

// The errors of a [Table] that have a response of their own.
var (
	ErrNotCreated  = errors.New("the table has not been created")
	ErrUnavailable = errors.New("the table's store is unavailable")
)

// Table is a table in its store. It is safe for concurrent use.
type Table interface {
	// Exists reports whether the table has been created. It costs less than Newest.
	Exists(context.Context) (bool, error)
	// Newest reads the current version. Its errors are logged, so they have no secrets.
	Newest(context.Context) (Version, error)
}

// Version is a version file of a table.
type Version struct {
	Path     string
	Metadata json.RawMessage
}

// Config has the values of the flags that begin with --catalog, which its errors name.
type Config struct {
	Address                  string
	CertificateFile, KeyFile string
	TokenFile                string
}

// check refuses an address at which strangers could read the catalog or overhear its token.
func (c Config) check() error {
	host, _, err := net.SplitHostPort(c.Address)
	if err != nil {
		return errors.New("the catalog needs --catalog-addr as HOST:PORT, such as 127.0.0.1:8181")
	}
	if c.KeyFile != "" && c.CertificateFile == "" {
		return errors.New("--catalog-tls-key needs --catalog-tls-cert")
	}

	var missing []string
	if c.CertificateFile == "" {
		missing = append(missing, "--catalog-tls-cert")
	}
	if c.TokenFile == "" {
		missing = append(missing, "--catalog-token-file")
	}
	if len(missing) > 0 && !rules.IsLoopback(host) {
		return fmt.Errorf("other machines can reach --catalog-addr %s, so it needs %s; for this machine alone, use the host 127.0.0.1",
			c.Address, strings.Join(missing, " and "))
	}
	return nil
}

// Server is a running catalog.
type Server struct {
	// URI is what clients are configured with.
	URI  string
	http *httpguard.Server
}

// Start serves some tables by their names, until [Server.Stop].
func Start(config Config, tables map[string]Table, log *slog.Logger) (*Server, error) {
	if err := config.check(); err != nil {
		return nil, err
	}
	if len(tables) == 0 {
		return nil, errors.New("the catalog would be empty, since no connector has the type iceberg; declare one, or leave out --catalog-addr")
	}

	token, err := openToken(config.TokenFile, log)
	if err != nil {
		return nil, err
	}
	tlsConfig, err := openTLS(config.CertificateFile, config.KeyFile, log)
	if err != nil {
		return nil, err
	}

	listener, err := net.Listen("tcp", config.Address)
	if err != nil {
		return nil, fmt.Errorf("--catalog-addr: %w", err)
	}
	scheme := "http"
	if tlsConfig != nil {
		scheme = "https"
		listener = tls.NewListener(listener, tlsConfig)
	}

	handler := login{token: token}.guard(newRoutes(tables, log))
	s := &Server{URI: scheme + "://" + listener.Addr().String() + basePath, http: newHTTPServer(handler, log)}
	go s.serve(listener, log)

	log.Info("serving the Iceberg catalog", "uri", s.URI, "tables", len(tables))
	return s, nil
}

func newHTTPServer(handler http.Handler, log *slog.Logger) *httpguard.Server {
	server := httpguard.NewServer(handler, maxConnections)
	server.ReadTimeout = readTimeout
	server.WriteTimeout = writeTimeout

	// Package http logs each failed handshake, which includes each probe of a load balancer.
	server.ErrorLog = slog.NewLogLogger(log.Handler(), slog.LevelDebug)
	return server
}

func (s *Server) serve(listener net.Listener, log *slog.Logger) {
	err := s.http.Serve(listener)
	if !errors.Is(err, http.ErrServerClosed) {
		log.Error("the catalog's listener has failed", "err", err)
	}
}

// Stop gives requests in flight a second, and ends all connections.
func (s *Server) Stop() { s.http.Stop() }
