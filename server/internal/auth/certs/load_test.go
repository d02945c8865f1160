package certs_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/millrace/millrace/server/internal/auth/certs"
	"github.com/millrace/millrace/server/internal/auth/certs/certstest"
)

func write(t testing.TB, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

func block(kind string, content []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: content}))
}

func inUTF16(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

func TestFilesAsPeopleSaveThem(t *testing.T) {
	ca, second := certstest.NewCA(t, "CA"), certstest.NewCA(t, "second CA")
	own := ca.Intermediate(certstest.Spec{Name: "team"}).Issue(certstest.Spec{Name: "broker"})
	sec1, _ := x509.MarshalECPrivateKey(own.TLS.PrivateKey.(*ecdsa.PrivateKey)) // it is on P-256
	replace := func(old, new string) func(string) string {
		return func(s string) string { return strings.ReplaceAll(s, old, new) }
	}
	for name, save := range map[string]func(string) string{
		"as it is":              func(s string) string { return s },
		"CRLF":                  replace("\n", "\r\n"),
		"CR":                    replace("\n", "\r"),
		"indented":              replace("\n", " \n\t  "),
		"blank lines":           replace("\n", "\n\n"),
		"on one line":           replace("\n", " "),
		"no last newline":       replace("-----\n", "-----"),
		"BOM before each block": replace("-----BEGIN", "\ufeff-----BEGIN"),
		"openssl's comments":    replace("-----BEGIN", "Bag Attributes\n    friendlyName: é\n-----BEGIN"),
		"SEC 1 key":             replace(string(own.KeyPEM), block("EC PARAMETERS", []byte{6, 0})+block("EC PRIVATE KEY", sec1)),
		"UTF-16LE":              func(s string) string { return inUTF16(binary.LittleEndian, "\ufeff"+s) },
		"UTF-16BE":              func(s string) string { return inUTF16(binary.BigEndian, "\ufeff"+s) },
		"a last zero byte":      func(s string) string { return s + "\x00" },
	} {
		files := certs.InDir(t.TempDir())
		files.Key = ""
		write(t, files.Certificate, save(string(own.KeyPEM)+string(own.PEM)))
		write(t, files.CA, save(string(ca.PEM)+string(second.PEM)))
		b, err := certs.Load(files)
		if err != nil || !b.Certificate.Leaf.Equal(own.Leaf) || len(b.Certificate.Certificate) != 2 || len(b.CAs) != 2 {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// S17: no error has a piece of the key either.
func TestEachMistakeHasItsMessage(t *testing.T) {
	ca := certstest.NewCA(t, "CA")
	own, other := ca.Issue(certstest.Spec{Name: "broker"}), ca.Issue(certstest.Spec{Name: "other"})
	expired := ca.Issue(certstest.Spec{NotAfter: time.Now().Add(-time.Hour)})
	early := ca.Issue(certstest.Spec{NotBefore: time.Now().Add(time.Hour)})
	short, err := rsa.GenerateKey(rand.Reader, 1024)
	if err != nil {
		t.Fatal(err)
	}
	certificate, key := string(own.PEM), string(own.KeyPEM)
	keyBlock, _ := pem.Decode(own.KeyPEM)
	secret := strings.Split(key, "\n")[2][:16]
	type row struct{ file, content, want string }
	for _, c := range []row{
		{"node.crt", "", "it is empty"},
		{"node.crt", "security.protocol=SSL\n", "not in the PEM format"},
		{"node.crt", "\xfe\xed\xfe\xed\x00\x00\x00\x02", "keytool -importkeystore"},
		{"node.crt", "\x30\x05\x02\x01\x03\x30\x00", "openssl pkcs12 -in"},
		{"node.crt", string(own.Leaf.Raw), "openssl x509 -inform DER"},
		{"node.crt", key, "two paths are swapped"},
		{"node.crt", block("CERTIFICATE REQUEST", []byte{1}), "have a CA sign it"},
		{"node.crt", block("PKCS7", []byte{1}), "openssl pkcs7"},
		{"node.crt", block("CERTIFICATE", []byte{1}), "certificate number 1 cannot be used"},
		{"node.crt", string(ca.PEM) + certificate, "put it first"},
		{"node.crt", block("CERTIFICATE", []byte{1}) + certificate, "certificate number 1 cannot be used"},
		{"node.crt", "\x30\x05\x02\x01\x03\x30\x00", "-provider legacy"},
		{"ca.crt", "\x30\x03\x06\x01\x2a", "openssl pkcs7 -inform DER"},
		{"ca.crt", block("CERTIFICATE", []byte{1}), "certificate number 1 cannot be used"},
		{"node.key", string(other.KeyPEM), "does not belong to the certificate"},
		{"node.key", certificate, "two paths are swapped"},
		{"node.key", key + string(other.KeyPEM), "several private keys"},
		{"node.key", string(keyBlock.Bytes), "openssl pkey -inform DER"},
		{"node.key", block("ENCRYPTED PRIVATE KEY", []byte{1}), "decrypt it"},
		{"node.key", strings.Replace(key, "\n", "\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-256-CBC,00\n\n", 1), "decrypt it"},
		{"node.key", block("OPENSSH PRIVATE KEY", []byte{1}), "for SSH"},
		{"node.key", block("PRIVATE KEY", keyBlock.Bytes[:100]), "corrupt"},
		{"node.key", block("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(short)), "1024 bits"},
		{"node.key", base64.StdEncoding.EncodeToString(own.KeyPEM), "base64 -d"},
		{"node.key", strings.ReplaceAll(key, "\n", `\n`), `\n where lines should end`},
		{"ca.crt", string(ca.PEM) + certificate[:200], "1 of its 2 PEM blocks"},
		{"ca.crt", string(ca.PEM) + certificate[200:], "1 of its 2 PEM blocks"},
		{"ca.crt", string(expired.PEM), "expired at"},
		{"ca.crt", strings.Repeat(" ", 4<<20+1), "larger than 4 MiB"},
	} {
		dir := t.TempDir()
		files := own.Write(dir)
		write(t, filepath.Join(dir, c.file), c.content)
		_, err := certs.Load(files)
		if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), filepath.Join(dir, c.file)+": ") ||
			strings.Contains(err.Error(), secret) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s, want %q: %v", c.file, c.want, err)
		}
	}
	files := own.Write(t.TempDir())
	for want, files := range map[string]certs.Files{
		"expired at":                expired.Write(t.TempDir()),
		"check the clocks":          early.Write(t.TempDir()),
		`"CN=needed"`:               ca.Intermediate(certstest.Spec{Name: "needed", NotAfter: expired.Leaf.NotAfter}).Issue(certstest.Spec{}).Write(t.TempDir()),
		"does not exist":            {CA: files.CA + ".missing"},
		"is a directory":            {CA: filepath.Dir(files.CA)},
		"millrace.ssl.key.location": {Certificate: files.Certificate},
		"give both":                 {Key: files.Key},
		"holds PEM text":            {Certificate: files.Certificate, Key: key},
	} {
		if _, err := certs.Load(files); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), secret) {
			t.Errorf("want %q: %v", want, err)
		}
	}
}

func TestUnneededCertificatesSpoilNoFile(t *testing.T) {
	t.Parallel()
	ca, old, corrupt := certstest.NewCA(t, "CA"), certstest.NewCA(t, "old CA"), block("CERTIFICATE", []byte{1})
	own := ca.Intermediate(certstest.Spec{Name: "team", NotAfter: time.Now().AddDate(0, 1, 0)}).Issue(certstest.Spec{Name: "broker"})
	crossSigned := func(left time.Duration) string {
		return string(old.Intermediate(certstest.Spec{Name: "CA", NotAfter: time.Now().Add(left)}).PEM)
	}
	negative := bytes.Clone(ca.Leaf.Raw)
	negative[bytes.Index(negative, []byte("\xa0\x03\x02\x01\x02"))+7] = 0x80 // after the version and its own header
	if _, err := x509.ParseCertificate(negative); err == nil || !strings.Contains(err.Error(), "negative serial") {
		t.Fatal(err)
	}
	files := own.Write(t.TempDir())
	write(t, files.Certificate, string(own.PEM)+crossSigned(-time.Hour)+corrupt+crossSigned(time.Hour))
	write(t, files.CA, corrupt+block("CERTIFICATE", negative))
	store, lines := newStore(t, files)
	b := store.Bundle()
	if len(b.Certificate.Certificate) != 3 || strings.Count(lines.String(), "it is left out") != 3 {
		t.Errorf("the chain has %d certificates, and the log\n%s", len(b.Certificate.Certificate), lines)
	}
	if _, err := ca.Issue(certstest.Spec{}).Leaf.Verify(x509.VerifyOptions{Roots: b.Roots}); err != nil {
		t.Errorf("the CA with the negative serial number: %v", err)
	}
	if first := certs.Expiries([]*certs.Store{store})[0].Certificate.Subject; first.CommonName != "team" {
		t.Errorf("the first that matters to expire is %s", first)
	}
}

func FuzzLoad(f *testing.F) {
	own := certstest.NewCA(f, "CA").Issue(certstest.Spec{Name: "broker"})
	both := string(own.PEM) + string(own.KeyPEM)
	for _, seed := range []string{both, inUTF16(binary.LittleEndian, both), string(own.Leaf.Raw), "-----BEGIN A-----", "\xff"} {
		f.Add(seed)
	}
	path := filepath.Join(f.TempDir(), "all.pem")
	f.Fuzz(func(t *testing.T, content string) {
		write(t, path, content)
		b, err := certs.Load(certs.Files{Certificate: path, CA: path})
		if err == nil && !bytes.Equal(b.CAs[0].Raw, b.Certificate.Certificate[0]) || err != nil && !strings.Contains(err.Error(), path) {
			t.Errorf("%+v, %v", b, err)
		}
	})
}
