// Package certstest issues certificates for tests:
//
//	ca := certstest.NewCA(t, "test CA")
//	files := ca.Issue(certstest.Spec{Name: "broker", Hosts: []string{"127.0.0.1"}}).Write(t.TempDir())
//	config := ca.ClientConfig(ca.Issue(certstest.Spec{Name: "alice"}))
//
// Dates are relative to time.Now, so a test in a synctest bubble must issue inside the bubble.
package certstest

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"net/url"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/server/internal/auth/certs"
)

// Spec describes a certificate. Any field may be left out.
type Spec struct {
	// Name is the common name. RawSubject, the DER of a whole subject, replaces it.
	Name       string
	RawSubject []byte
	// Hosts are host names and IP addresses.
	Hosts []string
	URIs  []string
	// NotBefore is two days ago by default, and NotAfter in a year.
	NotBefore, NotAfter time.Time
	// Usage is both server and client authentication by default.
	Usage []x509.ExtKeyUsage
	// Algorithm is ECDSA with SHA-256 by default.
	Algorithm x509.SignatureAlgorithm
}

// Issued is a certificate with its P-256 key.
type Issued struct {
	Leaf *x509.Certificate
	TLS  tls.Certificate
	// PEM has the certificate, then those of intermediate CAs.
	PEM, KeyPEM []byte

	t    testing.TB
	root *Issued
}

// CA issues certificates.
type CA struct{ *Issued }

// NewCA returns a root CA.
func NewCA(t testing.TB, name string) *CA { return NewCAWith(t, Spec{Name: name}) }

// NewCAWith returns a root CA with the subject and dates of spec.
func NewCAWith(t testing.TB, spec Spec) *CA { return &CA{issue(t, spec, nil, true)} }

// Intermediate returns a CA below this one.
func (ca *CA) Intermediate(spec Spec) *CA { return &CA{issue(ca.t, spec, ca.Issued, true)} }

// Issue returns a new certificate with a random serial number.
func (ca *CA) Issue(spec Spec) *Issued { return issue(ca.t, spec, ca.Issued, false) }

// Pool returns a pool with the root CA alone.
func (ca *CA) Pool() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AddCert(ca.root.Leaf)
	return pool
}

// ClientConfig returns the configuration of a client that trusts the CA. Unless own is nil, the
// client presents it when asked, whichever CAs the server names.
func (ca *CA) ClientConfig(own *Issued) *tls.Config {
	config := &tls.Config{RootCAs: ca.Pool()}
	if own != nil {
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &own.TLS, nil }
	}
	return config
}

// Write writes the certificate, its key and its root CA into dir as --certs-dir expects them. It
// replaces each file in one step.
func (i *Issued) Write(dir string) certs.Files {
	i.t.Helper()
	files := certs.InDir(dir)
	for path, content := range map[string][]byte{files.Certificate: i.PEM, files.Key: i.KeyPEM, files.CA: i.root.PEM} {
		check(i.t, os.WriteFile(path+".new", content, 0o600))
		check(i.t, os.Rename(path+".new", path))
	}
	return files
}

func issue(t testing.TB, spec Spec, issuer *Issued, isCA bool) *Issued {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: spec.Name}, RawSubject: spec.RawSubject, SignatureAlgorithm: spec.Algorithm,
		NotBefore: cmp.Or(spec.NotBefore, time.Now().AddDate(0, 0, -2)), NotAfter: cmp.Or(spec.NotAfter, time.Now().AddDate(1, 0, 0)),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: spec.Usage, IsCA: isCA, BasicConstraintsValid: true,
	}
	if isCA {
		template.KeyUsage = x509.KeyUsageCertSign
	} else if spec.Usage == nil {
		template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	}
	for _, host := range spec.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	for _, text := range spec.URIs {
		uri, err := url.Parse(text)
		check(t, err)
		template.URIs = append(template.URIs, uri)
	}
	i := &Issued{t: t}
	parent, signer := template, any(key)
	if i.root = i; issuer != nil {
		parent, signer, i.root = issuer.Leaf, issuer.TLS.PrivateKey, issuer.root
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
	check(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	check(t, err)
	i.PEM = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	i.KeyPEM = pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})
	if issuer != nil && issuer != i.root {
		i.PEM = slices.Concat(i.PEM, issuer.PEM)
	}
	i.TLS, err = tls.X509KeyPair(i.PEM, i.KeyPEM)
	check(t, err)
	i.Leaf = i.TLS.Leaf
	return i
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
