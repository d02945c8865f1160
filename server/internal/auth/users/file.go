package users

import (
	"crypto/pbkdf2"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/bom"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/auth/sasl"
)

// A bootstrap file has lines of KEY=VALUE, and comments that begin with #:
//
//	user=admin
//	password=correct horse
//
// In place of the password it may have a verifier for one or both mechanisms, spelled as in RFC 5803
// with base64:
//
//	SCRAM-SHA-256=ITERATIONS:SALT$STOREDKEY:SERVERKEY
//
// Any part of the file may be a password, so no error repeats any of it.

// maxFile is the size of the longest bootstrap file in bytes.
const maxFile = 16 << 10

// mechanisms are those for which a password gets a credential.
var mechanisms = []metadata.Mechanism{metadata.ScramSHA256, metadata.ScramSHA512}

// Bootstrap is the content of a bootstrap file.
type Bootstrap struct {
	// Name is the superuser.
	Name string
	// Credentials are those of the file, or made from its password.
	Credentials []metadata.Credential
	// Enforces makes a new cluster enforce ACLs once it has this user. It is not in the file.
	Enforces bool

	password *string // of a file that has one; a pointer, so that printing does not show it
}

// NewBootstrap returns a Bootstrap with verifiers of a password for both mechanisms.
func NewBootstrap(name, password string) (*Bootstrap, error) {
	if err := metadata.CheckUserName(name); err != nil {
		return nil, err
	}
	if name != strings.TrimSpace(name) || quoted(name) {
		return nil, errors.New("the name of a bootstrap user cannot be in quotes, or begin or end with a space")
	}
	b := &Bootstrap{Name: name}
	for _, m := range mechanisms {
		c, err := sasl.NewCredential(m, password, sasl.DefaultIterations)
		if err != nil {
			return nil, err
		}
		b.Credentials = append(b.Credentials, c)
	}
	return b, nil
}

// Format returns a bootstrap file with verifiers, and never with a password.
func (b *Bootstrap) Format() []byte {
	text, encode := fmt.Appendf(nil, "user=%s\n", b.Name), base64.StdEncoding.EncodeToString
	for _, c := range b.Credentials {
		text = fmt.Appendf(text, "%s=%d:%s$%s:%s\n", c.Mechanism, c.Iterations, encode(c.Salt), encode(c.StoredKey), encode(c.ServerKey))
	}
	return text
}

// fingerprint identifies what the file says, however it is laid out. It is as slow to compute from
// a guessed password as a credential is.
func (b *Bootstrap) fingerprint(cluster string) (metadata.Fingerprint, error) {
	content, iterations := string(b.Format()), 1
	if b.password != nil {
		content, iterations = *b.password, sasl.DefaultIterations
	}
	salt := fmt.Appendf(nil, "millrace bootstrap user\x00%s\x00%s", cluster, b.Name)
	key, err := pbkdf2.Key(sha512.New, content, salt, iterations, len(metadata.Fingerprint{}))
	if err != nil {
		return metadata.Fingerprint{}, err
	}
	return metadata.Fingerprint(key), nil
}

// ReadFile reads and parses a bootstrap file. Its errors name the file.
func ReadFile(path string) (*Bootstrap, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if err != nil {
		return nil, err
	}
	b, err := Parse(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return b, nil
}

// Parse reads a bootstrap file. Spaces around keys and values, the case of keys, a byte order mark
// and the kind of line ends make no difference.
func Parse(data []byte) (*Bootstrap, error) {
	values, err := parseLines(data)
	if err != nil {
		return nil, err
	}
	name, password := values["user"], values["password"]
	if name == "" {
		return nil, errors.New("it names no user: want the lines user=NAME and password=PASSWORD")
	}
	if err := metadata.CheckUserName(name); err != nil {
		return nil, err
	}
	switch {
	case len(values) == 1:
		return nil, errors.New("it has no password: add the line password=PASSWORD")
	case password != "" && len(values) > 2:
		return nil, errors.New("it has both a password and a verifier: remove one of them")
	case password != "":
		b, err := NewBootstrap(name, password)
		if err == nil {
			b.password = &password
		}
		return b, err
	}
	b := &Bootstrap{Name: name}
	for _, m := range mechanisms {
		if text, ok := values[strings.ToLower(m.String())]; ok {
			c, err := parseVerifier(m, text)
			if err != nil {
				return nil, fmt.Errorf("the verifier of %s: %w", m, err)
			}
			b.Credentials = append(b.Credentials, c)
		}
	}
	return b, nil
}

// parseLines returns the values of a file, none of them empty, by their keys in lower case.
func parseLines(data []byte) (map[string]string, error) {
	if len(data) > maxFile {
		return nil, fmt.Errorf("it has more than %d bytes: want the lines user=NAME and password=PASSWORD", maxFile)
	}
	data, err := bom.Decode(data)
	if err != nil {
		return nil, err
	}
	if !utf8.Valid(data) {
		return nil, errors.New("it is not UTF-8: save it as UTF-8 text")
	}

	text := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(data))
	values := map[string]string{}
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		key, value, found := strings.Cut(line, "=")
		key, value = strings.ToLower(strings.TrimSpace(key)), strings.TrimSpace(value)
		switch known := key == "user" || key == "password" || key == "scram-sha-256" || key == "scram-sha-512"; {
		case !found || !known:
			return nil, fmt.Errorf("line %d: want user=NAME, password=PASSWORD, or a verifier after SCRAM-SHA-256= or SCRAM-SHA-512=", i+1)
		case values[key] != "":
			return nil, fmt.Errorf("line %d: a second line for %s: the file holds one user; create others with: millrace user create", i+1, key)
		case value == "":
			return nil, fmt.Errorf("line %d: %s is empty", i+1, key)
		case quoted(value):
			return nil, fmt.Errorf("line %d: the value of %s is in quotes, which would be part of it: remove them", i+1, key)
		case slices.Contains(strings.Fields(value)[1:], "#"):
			return nil, fmt.Errorf("line %d: a comment follows the value of %s, and would be part of it: put it on a line of its own", i+1, key)
		}
		values[key] = value
	}
	return values, nil
}

func quoted(value string) bool {
	return len(value) >= 2 && (value[0] == '"' || value[0] == '\'') && value[len(value)-1] == value[0]
}

func parseVerifier(m metadata.Mechanism, text string) (metadata.Credential, error) {
	malformed := errors.New("want ITERATIONS:SALT$STOREDKEY:SERVERKEY, the last three in base64")
	c := metadata.Credential{Mechanism: m}
	info, keys, _ := strings.Cut(text, "$")
	iterations, salt, _ := strings.Cut(info, ":")
	stored, server, found := strings.Cut(keys, ":")
	n, err := strconv.ParseInt(iterations, 10, 32)
	if err != nil || !found {
		return c, malformed
	}
	c.Iterations = int32(n)
	for into, from := range map[*[]byte]string{&c.Salt: salt, &c.StoredKey: stored, &c.ServerKey: server} {
		if *into, err = base64.StdEncoding.DecodeString(from); err != nil {
			return c, malformed
		}
	}
	return c, c.Check()
}
