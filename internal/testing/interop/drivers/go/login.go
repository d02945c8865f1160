package main

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"strings"
)

// credentials are what the file SETTINGS says about TLS and a login by password.
type credentials struct {
	tls                       *tls.Config
	mechanism, user, password string
}

// login is nil without that file.
var login = readCredentials(os.Getenv("SETTINGS"))

func readCredentials(file string) *credentials {
	if file == "" {
		return nil
	}
	settings := map[string]string{}
	for line := range strings.SplitSeq(string(must(os.ReadFile(file))), "\n") {
		key, value, _ := strings.Cut(line, "=")
		settings[key] = value
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(settings["ssl.ca.location"])))
	return &credentials{&tls.Config{RootCAs: roots}, settings["sasl.mechanism"], settings["sasl.username"], settings["sasl.password"]}
}
