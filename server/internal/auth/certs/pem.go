package certs

import (
	"bytes"
	"crypto"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/bom"
)

const (
	// maxFileBytes is about twenty times the size of a system's list of CAs.
	maxFileBytes = 4 << 20
	// minRSABits is the least that current clients accept.
	minRSABits = 2048

	adviceNewKey = "make a new key, as with `openssl genpkey -algorithm RSA -out new.key`, and have a certificate issued for it"
	// OpenSSL 3 reads what older tools have encrypted with RC2, RC4 or DES only with oldCiphers.
	oldCiphers   = "-provider default -provider legacy"
	olderOpenSSL = " (before OpenSSL 3, without the providers)"
)

// file is one file as it was read.
type file struct {
	role, path string
	bytes      []byte
}

func (f file) errorf(format string, args ...any) error {
	return fmt.Errorf("%s file %s: %w", f.role, f.path, fmt.Errorf(format, args...))
}

// word returns the path as a word of a command.
func (f file) word() string {
	if strings.ContainsAny(f.path, " \t'\"`$&;()<>|*?[#") {
		return "'" + strings.ReplaceAll(f.path, "'", `'\''`) + "'"
	}
	return f.path
}

// readFile reads a file, unless path is empty.
func readFile(role, path string) (file, error) {
	f := file{role: role, path: path}
	if path == "" {
		return f, nil
	}
	if strings.Contains(path, "-----BEGIN") { // maybe a key, which the error must not repeat
		return f, fmt.Errorf("%s file: the setting holds PEM text: put the text into a file, and give its path", role)
	}
	info, err := os.Stat(path)
	if err == nil && !info.Mode().IsRegular() { // opening a pipe would block
		return f, f.errorf("it is a directory or a device: give the path of a PEM file")
	}
	var opened *os.File
	if err == nil {
		opened, err = os.Open(path)
	}
	if err == nil {
		defer opened.Close()
		f.bytes, err = io.ReadAll(io.LimitReader(opened, maxFileBytes+1))
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return f, f.errorf("%w: check the path", fs.ErrNotExist)
	case errors.Is(err, fs.ErrPermission):
		return f, f.errorf("%w: let the user who runs Millrace read it", fs.ErrPermission)
	case err != nil:
		return f, f.errorf("%w", err)
	case len(f.bytes) > maxFileBytes:
		return f, f.errorf("it is larger than %d MiB: give the path of a PEM file", maxFileBytes>>20)
	}
	return f, nil
}

// certificates returns the certificates of a file, of which there is at least one. It skips those of
// CAs that it cannot parse, and tells warn, since files of CAs have many that nobody needs.
func (f file) certificates(warn func(error)) ([]*x509.Certificate, error) {
	blocks, err := f.blocks()
	if err != nil {
		return nil, err
	}
	kind, parse := blocks[len(blocks)-1].Type, x509.ParseCertificate
	if f.role == "CA" {
		parse = parseTrusted
	}
	var found []*x509.Certificate
	var unusable error
	for i, block := range slices.DeleteFunc(blocks, func(b *pem.Block) bool { return b.Type != "CERTIFICATE" }) {
		c, err := parse(block.Bytes)
		if err == nil {
			found = append(found, c)
			continue
		}
		advice := "copy the file again, or have it issued again"
		if text := err.Error(); strings.Contains(text, "curve") || strings.Contains(text, "ECDSA") {
			advice = adviceNewKey
		}
		if unusable = f.errorf("certificate number %d cannot be used (%w): %s", i+1, err, advice); i == 0 && f.role != "CA" {
			return nil, unusable
		}
		warn(leftOut(unusable))
	}
	switch {
	case len(found) > 0:
		return found, nil
	case unusable != nil:
		return nil, unusable
	case strings.HasSuffix(kind, "PRIVATE KEY"):
		return nil, f.errorf("it holds a private key and no certificate: check whether two paths are swapped")
	case strings.HasSuffix(kind, "REQUEST"):
		return nil, f.errorf("it holds a request for a certificate: have a CA sign it, and use the result")
	case kind == "TRUSTED CERTIFICATE", kind == "X509 CERTIFICATE":
		return nil, f.errorf("it is in a format of OpenSSL's own: convert each certificate with `openssl x509 -in %s -out new.pem`", f.word())
	case kind == "PKCS7":
		return nil, f.errorf("it is in the format PKCS #7: convert it with `openssl pkcs7 -print_certs -in %s -out new.pem`", f.word())
	}
	return nil, f.errorf("it has no block that starts with -----BEGIN CERTIFICATE-----: give the path of a certificate")
}

func leftOut(why error) error {
	return fmt.Errorf("%w; it is left out, so remove it if nobody needs it", why)
}

// parseTrusted also takes the negative serial numbers of some old CAs, which package x509 rejects.
// Verification uses neither the number of a trusted CA nor the signature over it.
func parseTrusted(der []byte) (*x509.Certificate, error) {
	var head struct {
		Signed struct {
			Version int `asn1:"optional,explicit,tag:0"`
			Serial  asn1.RawValue
		}
	}
	positive := bytes.Clone(der)
	_, _ = asn1.Unmarshal(positive, &head) // ParseCertificate reports what is corrupt
	if serial := head.Signed.Serial.Bytes; len(serial) > 0 && serial[0] >= 0x80 {
		serial[0] = 1 // it is a part of positive
	}
	c, err := x509.ParseCertificate(positive)
	if err == nil {
		c.Raw = der
	}
	return c, err
}

// privateKey returns the only private key of a file.
func (f file) privateKey() (crypto.Signer, error) {
	blocks, err := f.blocks()
	if err != nil {
		return nil, err
	}
	var found *pem.Block
	for _, block := range blocks {
		if !strings.HasSuffix(block.Type, "PRIVATE KEY") {
			continue
		}
		if found != nil {
			return nil, f.errorf("it holds several private keys: keep only that of the certificate")
		}
		found = block
	}
	switch {
	case found == nil && f.role == "key":
		return nil, f.errorf("it holds no private key: check whether two paths are swapped")
	case found == nil:
		return nil, f.errorf("it holds no private key: append the key to it, or name the key's file (a broker with ssl.keystore.location takes it in millrace.ssl.key.location)")
	case found.Type == "ENCRYPTED PRIVATE KEY" || strings.Contains(found.Headers["Proc-Type"], "ENCRYPTED"):
		return nil, f.errorf("the key is encrypted: decrypt it with `openssl pkey -in %s -out new.key %s`%s, and let only its user read the result", f.word(), oldCiphers, olderOpenSSL)
	case found.Type == "OPENSSH PRIVATE KEY":
		return nil, f.errorf("it holds a key for SSH: use the key with which the certificate was requested")
	}
	// The parsers' errors are dropped, since they may quote bytes of the key.
	key, err := x509.ParsePKCS8PrivateKey(found.Bytes)
	if err != nil {
		key, err = x509.ParsePKCS1PrivateKey(found.Bytes)
	}
	if err != nil {
		key, err = x509.ParseECPrivateKey(found.Bytes)
	}
	signer, ok := key.(crypto.Signer)
	if err != nil || !ok {
		return nil, f.errorf("the key is corrupt or not RSA, Ed25519, or ECDSA on a named NIST curve: %s", adviceNewKey)
	}
	if key, ok := key.(*rsa.PrivateKey); ok && key.N.BitLen() < minRSABits {
		return nil, f.errorf("the RSA key has %d bits, and needs at least %d: %s", key.N.BitLen(), minRSABits, adviceNewKey)
	}
	return signer, nil
}

// boundary matches the first or last line of a block.
var boundary = regexp.MustCompile(`-----(BEGIN|END) [A-Z0-9 ]+-----`)

// blocks returns the PEM blocks of a file, of which there is at least one. It accepts what editors,
// YAML and cat make of PEM: any line ends, indentation, and two blocks on one line.
func (f file) blocks() ([]*pem.Block, error) {
	if problem := f.binaryFormat(); problem != "" {
		return nil, f.errorf("%s", problem)
	}

	// Bytes that are no text do no harm outside the blocks, as the zero byte with which some tools end a file.
	decoded, notText := bom.Decode(f.bytes)
	text := strings.ReplaceAll(string(decoded), "\ufeff", "") // where two files were joined
	text = boundary.ReplaceAllString(text, "\n$0\n")
	var rest []byte
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '\r' || r == '\n' }) {
		if line = strings.TrimSpace(line); line != "" {
			rest = append(append(rest, line...), '\n')
		}
	}
	if len(rest) == 0 {
		return nil, f.errorf("it is empty: copy it again")
	}
	var blocks []*pem.Block
	for block, rest := pem.Decode(rest); block != nil; block, rest = pem.Decode(rest) {
		blocks = append(blocks, block)
	}
	// Decode skips what it cannot read, which would drop a CA without a word.
	switch begun := max(strings.Count(text, "-----BEGIN"), strings.Count(text, "-----END")); {
	case begun == 0 && bytes.HasPrefix(rest, []byte("LS0tLS1CRUdJT")):
		return nil, f.errorf("it is PEM that was encoded in base64 once more: decode it with `base64 -d`")
	case begun == 0 && notText != nil:
		return nil, f.errorf("%v", notText)
	case begun == 0:
		return nil, f.errorf("it is not in the PEM format, whose blocks start with -----BEGIN: check the path")
	case begun > len(blocks) && strings.Contains(text, `\n`):
		return nil, f.errorf(`it has the two characters \n where lines should end: replace them with line ends`)
	case begun > len(blocks):
		return nil, f.errorf("%d of its %d PEM blocks cannot be read, being cut off or altered: copy the file again", begun-len(blocks), begun)
	}
	return blocks, nil
}

// binaryFormat says how to convert a file in one of the binary formats, and "" for any other.
func (f file) binaryFormat() string {
	if bytes.HasPrefix(f.bytes, []byte("\xfe\xed\xfe\xed")) || bytes.HasPrefix(f.bytes, []byte("\xce\xce\xce\xce")) {
		return fmt.Sprintf("it is a Java keystore (JKS), and only PEM is read: convert it with "+
			"`keytool -importkeystore -srckeystore %s -destkeystore new.p12 -deststoretype PKCS12 && openssl pkcs12 -in new.p12 -nodes -out new.pem %s`%s", f.word(), oldCiphers, olderOpenSSL)
	}
	var outer asn1.RawValue
	rest, err := asn1.Unmarshal(f.bytes, &outer)
	switch {
	case bytes.HasPrefix(f.bytes, []byte("\x30\x80\x02\x01\x03")), // BER, without a length
		err == nil && outer.Tag == asn1.TagSequence && bytes.HasPrefix(outer.Bytes, []byte("\x02\x01\x03")):
		return fmt.Sprintf("it is a PKCS #12 keystore, and only PEM is read: convert it with `openssl pkcs12 -in %s -nodes -out new.pem %s`%s", f.word(), oldCiphers, olderOpenSSL)
	case err != nil || len(rest) > 0 || outer.Tag != asn1.TagSequence:
		return ""
	case bytes.HasPrefix(outer.Bytes, []byte{asn1.TagOID}):
		return fmt.Sprintf("it is in the format PKCS #7: convert it with `openssl pkcs7 -inform DER -print_certs -in %s -out new.pem`", f.word())
	case f.role == "key":
		return fmt.Sprintf("it is in the DER format, and only PEM is read: convert it with `openssl pkey -inform DER -in %s -out new.key %s`%s", f.word(), oldCiphers, olderOpenSSL)
	}
	return fmt.Sprintf("it is in the DER format, and only PEM is read: convert it with `openssl x509 -inform DER -in %s -out new.pem`", f.word())
}
