package admin

import (
	"crypto/tls"

	"github.com/millrace/millrace/server/internal/auth/certs"
)

// ClientTLS returns the TLS configuration of a client from PEM files, which it reads as a broker
// reads its own. Any path may be empty: without ca the system's CAs are trusted, and without key
// the key is in the file of the certificate. An error names the file, the mistake and what to do.
func ClientTLS(ca, certificate, key string) (*tls.Config, error) {
	bundle, err := certs.Load(certs.Files{Certificate: certificate, Key: key, CA: ca})
	if err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: bundle.Roots}
	if bundle.Certificate != nil {
		config.Certificates = []tls.Certificate{*bundle.Certificate} // by which the SDK explains a rejection
		// Package tls would hold back a certificate from a CA that the broker does not name, and the
		// broker would then report that there is none.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return bundle.Certificate, nil }
	}
	return config, nil
}
