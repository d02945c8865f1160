package certs

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/rules"
)

// Files holds the paths of PEM files. Any of them may be empty.
type Files struct {
	// Certificate has the holder's own certificate, then those of intermediate CAs.
	Certificate string
	// Key has the private key. If it is empty, the key is in the file of the certificate.
	Key string
	// CA has the certificates of the CAs that are trusted.
	CA string
}

// InDir returns the files of a directory that --certs-dir names.
func InDir(dir string) Files {
	return Files{
		Certificate: filepath.Join(dir, "node.crt"), Key: filepath.Join(dir, "node.key"),
		CA: filepath.Join(dir, "ca.crt"),
	}
}

// Bundle is what a set of files held at one time. It never changes.
type Bundle struct {
	// Certificate is the chain and its key, with Leaf set, or nil if Files.Certificate is empty.
	Certificate *tls.Certificate
	// Roots and CAs hold the same certificates. Both are nil if Files.CA is empty, which package
	// tls takes to mean the system's CAs.
	Roots *x509.CertPool
	CAs   []*x509.Certificate

	chain    []*x509.Certificate
	warnings []error
}

func (b *Bundle) warn(err error) { b.warnings = append(b.warnings, err) }

// LogWarnings logs the flaws of the files that did not keep them from being used.
func (b *Bundle) LogWarnings(logger *slog.Logger) {
	for _, err := range b.warnings {
		logger.Warn("a TLS file has a flawed certificate", "err", err)
	}
}

// Serial returns the serial number of a certificate in lower-case hexadecimal, without leading
// zeros.
func Serial(c *x509.Certificate) string { return c.SerialNumber.Text(16) }

// Load reads and checks files. Its error names the file, the mistake and what to do.
func Load(files Files) (*Bundle, error) {
	read, err := readFiles(files)
	if err != nil {
		return nil, err
	}
	return read.parse(time.Now())
}

// contents is a set of files as it was read. A file that was left out has no path.
type contents struct{ certificate, key, ca file }

func readFiles(files Files) (c contents, err error) {
	if files.Certificate == "" && files.Key != "" {
		return c, errors.New("a key file is given without a certificate file: give both")
	}
	if c.certificate, err = readFile("certificate", files.Certificate); err != nil {
		return c, err
	}
	if c.key, err = readFile("key", files.Key); err != nil {
		return c, err
	}
	c.ca, err = readFile("CA", files.CA)
	return c, err
}

func (c contents) equal(other contents) bool {
	return bytes.Equal(c.certificate.bytes, other.certificate.bytes) &&
		bytes.Equal(c.key.bytes, other.key.bytes) && bytes.Equal(c.ca.bytes, other.ca.bytes)
}

func (c contents) parse(now time.Time) (*Bundle, error) {
	b := &Bundle{}
	var ownErr, caErr error
	if c.ca.path != "" {
		caErr = c.parseCAs(b, now)
	}
	if c.certificate.path != "" {
		ownErr = c.parseOwn(b, now)
	}
	if err := cmp.Or(ownErr, caErr); err != nil {
		return nil, err
	}
	return b, nil
}

// parseCAs puts the trusted CAs into b.
func (c contents) parseCAs(b *Bundle, now time.Time) (err error) {
	if b.CAs, err = c.ca.certificates(b.warn); err != nil {
		return err
	}
	// An expired CA beside a valid one is what a rotation leaves behind.
	if len(validAt(now, b.CAs)) == 0 {
		return c.ca.errorf("%w", checkDates(b.CAs[0], now))
	}
	b.Roots = x509.NewCertPool()
	for _, ca := range b.CAs {
		b.Roots.AddCert(ca)
	}
	return nil
}

// parseOwn puts the holder's chain and key into b, which has its CAs.
func (c contents) parseOwn(b *Bundle, now time.Time) (err error) {
	if b.chain, err = c.certificate.certificates(b.warn); err != nil {
		return err
	}
	keyFile := c.key
	if keyFile.path == "" {
		keyFile = c.certificate
	}
	key, err := keyFile.privateKey()
	if err != nil {
		return err
	}
	fits := slices.IndexFunc(b.chain, func(c *x509.Certificate) bool {
		public, ok := key.Public().(interface{ Equal(crypto.PublicKey) bool })
		return ok && public.Equal(c.PublicKey)
	})
	switch {
	case fits < 0:
		return keyFile.errorf("the key does not belong to the certificate %s in %s: use the key with which that certificate was requested",
			describe(b.chain[0]), c.certificate.path)
	case fits > 0:
		return c.certificate.errorf("the certificate of the key, %s, is number %d in the file: put it first, before those of the CAs",
			describe(b.chain[fits]), fits+1)
	}
	b.Certificate = &tls.Certificate{PrivateKey: key, Leaf: b.chain[0]}
	return c.chooseChain(b, now)
}

// chooseChain leaves out the certificates of CAs that are not valid now, such as an expired
// cross-signature. It fails if the way to a trusted CA needs one of them.
func (c contents) chooseChain(b *Bundle, now time.Time) error {
	leaf, valid, cas := b.chain[0], validAt(now, b.chain), validAt(now, b.CAs)
	broken := leadsTo(cas, leaf, b.chain) && !leadsTo(cas, leaf, valid)
	for _, link := range b.chain {
		switch err := checkDates(link, now); {
		case err == nil:
			b.Certificate.Certificate = append(b.Certificate.Certificate, link.Raw)
			if flaw := rules.SignatureFlaw(link); flaw != "" { // Java accepts some of them
				b.warn(c.certificate.errorf("%s", flaw))
			}
		case link == leaf, broken:
			return c.certificate.errorf("%w", err)
		default:
			b.warn(leftOut(c.certificate.errorf("%w", err)))
		}
	}
	b.chain = valid
	return nil
}

// leadsTo reports whether signatures lead from leaf through links to one of the CAs, at any date.
func leadsTo(cas []*x509.Certificate, leaf *x509.Certificate, links []*x509.Certificate) bool {
	for i, reached := 0, []*x509.Certificate{leaf}; i < len(reached); i++ {
		hasSigned := func(c *x509.Certificate) bool {
			return bytes.Equal(c.RawSubject, reached[i].RawIssuer) && reached[i].CheckSignatureFrom(c) == nil
		}
		if slices.ContainsFunc(cas, hasSigned) {
			return true
		}
		for _, link := range links {
			if !slices.Contains(reached, link) && hasSigned(link) {
				reached = append(reached, link)
			}
		}
	}
	return false
}

func validAt(now time.Time, all []*x509.Certificate) []*x509.Certificate {
	return slices.DeleteFunc(slices.Clone(all), func(c *x509.Certificate) bool { return checkDates(c, now) != nil })
}

// checkDates returns an error unless a certificate is valid at now.
func checkDates(c *x509.Certificate, now time.Time) error {
	switch {
	case now.After(c.NotAfter):
		return fmt.Errorf("the certificate %s expired at %s: renew it", describe(c), stamp(c.NotAfter))
	case now.Before(c.NotBefore):
		// The text leaves out the current time, because listeners log each distinct text.
		return fmt.Errorf("the certificate %s is not valid before %s: check the clocks", describe(c), stamp(c.NotBefore))
	}
	return nil
}

// describe names a certificate in a message. A stranger may have chosen the text, so it is quoted
// and cut.
func describe(c *x509.Certificate) string {
	return fmt.Sprintf("%.200q (serial %.64s)", c.Subject.String(), Serial(c))
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// ReadCertificate returns the first certificate of a file, even if it has expired.
func ReadCertificate(path string) (*x509.Certificate, error) {
	f, err := readFile("certificate", path)
	if err != nil {
		return nil, err
	}
	all, err := f.certificates(func(error) {})
	if err != nil {
		return nil, err
	}
	return all[0], nil
}
