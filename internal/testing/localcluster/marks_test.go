package localcluster

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"hash"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sasl"
)

// marks are the secrets of a test, by the texts that would give them away.
type marks map[string]string

// add marks a secret of random bytes. Its first or its last nine count, so that one is also found
// if it is truncated, or broken into lines.
func (m marks) add(name string, secret []byte) {
	const window = 9
	for _, part := range [][]byte{secret[:window], secret[len(secret)-window:]} {
		m[string(part)] = name + " in clear"
		for _, verb := range []string{"%x", "%X", "% x", "%d", "%#v", "%q"} {
			text := strings.TrimPrefix(fmt.Sprintf(verb, part), "[]byte")
			m[strings.Trim(text, `[]{}"`)] = name + " as " + verb
		}
		for skip := range 3 { // wherever it begins in a longer value
			whole := part[skip : skip+window-3]
			m[base64.StdEncoding.EncodeToString(whole)] = name + " in base64"
			m[base64.URLEncoding.EncodeToString(whole)] = name + " in base64"
		}
	}
}

// addKey marks the private key in a PEM file.
func (m marks) addKey(t *testing.T, file string) {
	text, err := os.ReadFile(file)
	check(t, err)
	block, _ := pem.Decode(text)
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	check(t, err)
	scalar, err := key.(*ecdsa.PrivateKey).Bytes()
	check(t, err)
	m.add("the key in "+file, scalar)
}

var serverFirst = regexp.MustCompile(`,s=([^,]+),i=(\d+)`)

// addVerifiers marks what SCRAM derives from a password, with the salt in a broker's challenge.
func (m marks) addVerifiers(t *testing.T, user, password, mechanism string, challenge []byte) {
	found := serverFirst.FindSubmatch(challenge)
	if found == nil {
		t.Fatalf("no salt in the challenge %q", challenge)
	}
	salt, err := base64.StdEncoding.DecodeString(string(found[1]))
	check(t, err)
	iterations, _ := strconv.Atoi(string(found[2]))
	h := map[string]func() hash.Hash{"SCRAM-SHA-256": sha256.New, "SCRAM-SHA-512": sha512.New}[mechanism]
	salted, err := pbkdf2.Key(h, password, salt, iterations, h().Size())
	check(t, err)
	sum := func(h hash.Hash, data []byte) []byte { h.Write(data); return h.Sum(nil) }
	clientKey := sum(hmac.New(h, salted), []byte("Client Key"))
	for name, secret := range map[string][]byte{
		"salted password": salted, "ClientKey": clientKey, "StoredKey": sum(h(), clientKey), "ServerKey": sum(hmac.New(h, salted), []byte("Server Key")),
	} {
		m.add(fmt.Sprintf("the %s %s of %s", mechanism, name, user), secret)
	}
}

// find returns the secrets in an output, each with the text before it.
func (m marks) find(output []byte) map[string]string {
	found := map[string]string{}
	for text, name := range m {
		if i := bytes.Index(output, []byte(text)); i >= 0 {
			found[name] = string(output[max(0, i-200):i])
		}
	}
	return found
}

// witness is a mechanism that keeps the broker's first challenge.
type witness struct {
	sasl.Mechanism
	sasl.Session
	challenge []byte
}

func (w *witness) Authenticate(ctx context.Context, host string) (_ sasl.Session, first []byte, err error) {
	w.Session, first, err = w.Mechanism.Authenticate(ctx, host)
	return w, first, err
}

func (w *witness) Challenge(challenge []byte) (bool, []byte, error) {
	if w.challenge == nil {
		w.challenge = bytes.Clone(challenge)
	}
	return w.Session.Challenge(challenge)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestMarks: the search of TestSecretsStaySecret finds a secret however it is printed.
func TestMarks(t *testing.T) {
	secret, m := sha256.Sum256(nil), marks{}
	m.add("it", secret[:])
	var outputs []string
	for _, verb := range []string{"%s", "%v", "%+v", "%#v", "%x", "%X", "%q", "%.10x"} {
		outputs = append(outputs, fmt.Sprintf(verb, struct{ Key []byte }{secret[:]}))
	}
	for _, before := range []string{"", "a", "ab"} {
		outputs = append(outputs, base64.StdEncoding.EncodeToString(append([]byte(before), secret[:]...)))
	}
	for _, output := range outputs {
		if len(m.find([]byte(output))) == 0 {
			t.Errorf("nothing is found in %q", output)
		}
	}
}
