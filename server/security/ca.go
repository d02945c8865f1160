package security

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/millrace/millrace/server/internal/auth/certs"
)

const (
	caYears, leafYears = 10, 2
	// clockSkew is how long before it is issued a certificate is valid.
	clockSkew = time.Hour
)

// Kind is the role of a certificate's holder.
type Kind string

// The kinds of certificates.
const (
	KindCA     Kind = "ca"
	KindBroker Kind = "broker"
	KindClient Kind = "client"
)

// Certificate describes a certificate.
type Certificate struct {
	// File is its path.
	File string `json:"file"`
	// Kind says whose it is.
	Kind Kind `json:"kind"`
	// Subject is such as CN=alice.
	Subject string `json:"subject"`
	// Serial is its serial number in hexadecimal, by which it is revoked.
	Serial string `json:"serial"`
	// Expires is the end of its validity.
	Expires time.Time `json:"expires"`
	// Hosts are the names and addresses of a broker.
	Hosts []string `json:"hosts,omitempty"`
	// Replaces is the serial number of the certificate that was in File before, if any.
	Replaces string `json:"replaces,omitempty"`
}

// keyPair is a certificate and its key.
type keyPair struct {
	certificate *x509.Certificate
	key         crypto.Signer
	// certificatePEM of a CA is the whole of ca.crt, which has several CAs during a rotation.
	certificatePEM, keyPEM []byte
}

func describe(c *x509.Certificate, file string) Certificate {
	kind := KindClient
	if slices.ContainsFunc(c.URIs, func(u *url.URL) bool { return u.Scheme == "millrace" && u.Host == "broker" }) {
		kind = KindBroker
	} else if c.IsCA {
		kind = KindCA
	}
	return Certificate{File: file, Kind: kind, Subject: c.Subject.String(), Serial: certs.Serial(c), Expires: c.NotAfter, Hosts: certs.Hosts(c)}
}

// ReadCertificate describes the first certificate of a PEM file, even if it has expired. path may
// also be the directory of a broker or a client.
func ReadCertificate(path string) (Certificate, error) {
	for _, name := range []string{nodeCertificate, clientCertificate} {
		if _, err := os.Stat(filepath.Join(path, name)); err == nil {
			path = filepath.Join(path, name)
		}
	}
	c, err := certs.ReadCertificate(path)
	if err != nil {
		return Certificate{}, err
	}
	return describe(c, path), nil
}

// newCA makes a CA. Its name is unique, so that an error about a certificate from another CA does
// not name two that look the same.
func newCA() (*keyPair, error) {
	return issue(nil, caYears, &x509.Certificate{
		Subject:  pkix.Name{CommonName: "Millrace CA " + rand.Text()[:8]},
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign, IsCA: true, MaxPathLenZero: true,
	})
}

// loadCA reads the CA of the directory.
func (d Dir) loadCA() (*keyPair, error) {
	if _, err := os.Stat(d.caKey()); errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf(`%s does not exist: name the whole directory that "millrace security init" wrote, on the machine that has the CA's key`, d.caKey())
	}
	bundle, err := certs.Load(certs.Files{Certificate: d.CAFile(), Key: d.caKey(), CA: d.CAFile()})
	if err != nil {
		return nil, err
	}
	ca := &keyPair{certificate: bundle.Certificate.Leaf, key: bundle.Certificate.PrivateKey.(crypto.Signer)}
	if !ca.certificate.IsCA {
		return nil, fmt.Errorf("%s is not the certificate of a CA: restore it from the ca.crt of a broker", d.CAFile())
	}
	for _, c := range bundle.CAs {
		ca.certificatePEM = append(ca.certificatePEM, encodePEM("CERTIFICATE", c.Raw)...)
	}
	return ca, nil
}

// brokerTemplate is the certificate of a broker. It always names the loopback interface too, for
// probes and commands on the broker's own machine. Its subject has an organization, so that it is
// never that of a client.
func brokerTemplate(id int32, hosts []string) *x509.Certificate {
	template := &x509.Certificate{
		Subject:  pkix.Name{CommonName: fmt.Sprintf("broker-%d", id), Organization: []string{"Millrace brokers"}},
		URIs:     []*url.URL{{Scheme: "millrace", Host: "broker", Path: fmt.Sprintf("/%d", id)}},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	addHosts(template, slices.Concat(hosts, []string{"localhost", "127.0.0.1", "::1"}))
	return template
}

// sharedBrokerTemplate is the certificate of all brokers of a StatefulSet, which is valid for any id.
func sharedBrokerTemplate(hosts []string) *x509.Certificate {
	template := brokerTemplate(0, hosts)
	template.Subject.CommonName = "broker"
	template.URIs[0].Path = ""
	return template
}

func addHosts(template *x509.Certificate, hosts []string) {
	for _, host := range hosts {
		switch ip := net.ParseIP(host); {
		case ip == nil && !slices.Contains(template.DNSNames, host):
			template.DNSNames = append(template.DNSNames, host)
		case ip != nil && !slices.ContainsFunc(template.IPAddresses, ip.Equal):
			template.IPAddresses = append(template.IPAddresses, ip)
		}
	}
}

// clientTemplate is the certificate of a client, with which nobody can pass as a broker.
func clientTemplate(name string) *x509.Certificate {
	return &x509.Certificate{
		Subject:  pkix.Name{CommonName: name},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
}

// issue makes a P-256 key and its certificate, which ends no later than the CA's. With a nil ca, the
// certificate signs itself.
func issue(ca *keyPair, years int, template *x509.Certificate) (*keyPair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("make a key: %w", err)
	}
	now := time.Now()
	template.NotBefore, template.NotAfter, template.BasicConstraintsValid = now.Add(-clockSkew), now.AddDate(years, 0, 0), true
	if ca == nil {
		ca = &keyPair{certificate: template, key: key}
	} else if ca.certificate.NotAfter.Before(template.NotAfter) {
		template.NotAfter = ca.certificate.NotAfter
	}
	der, err := x509.CreateCertificate(rand.Reader, template, ca.certificate, key.Public(), ca.key)
	if err != nil {
		return nil, fmt.Errorf("make a certificate: %w", err)
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode a key: %w", err)
	}
	certificate, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("make a certificate: %w", err)
	}
	return &keyPair{certificate, key, encodePEM("CERTIFICATE", der), encodePEM("PRIVATE KEY", keyDER)}, nil
}

func encodePEM(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}
