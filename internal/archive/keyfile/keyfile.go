// Package keyfile reads the file with the keys of an encrypted archive, and wraps data keys with them.
//
// The file has one key on each line: 32 bytes, in Base64 or hexadecimal. The first key encrypts, and the
// others only read. Empty lines are skipped, and # begins a comment. One of the form "# key ID" on the line
// before a key must have that key's ID. No error quotes a line.
package keyfile

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/bom"
)

const (
	keyBytes = 32
	idBytes  = 6
	// maxFileBytes keeps a mistaken path, such as that of a device, from filling the memory.
	maxFileBytes = 1 << 20
)

// Keys are those of one file. The zero value has none, and stands for no file.
type Keys struct{ all []Key }

// Key wraps data keys. Printing it shows only its ID.
type Key struct {
	// ID names the key in points and messages. It tells nothing about the key.
	ID   string
	aead cipher.AEAD
}

func (k Key) String() string { return k.ID }

func (k Keys) String() string { return strings.Join(k.IDs(), ", ") }

// Given reports whether there is a file.
func (k Keys) Given() bool { return len(k.all) > 0 }

// First returns the key that encrypts. Without a file its ID is empty.
func (k Keys) First() Key {
	if !k.Given() {
		return Key{}
	}
	return k.all[0]
}

// Find returns the key with an ID.
func (k Keys) Find(id string) (_ Key, found bool) {
	i := slices.IndexFunc(k.all, func(key Key) bool { return key.ID == id })
	if i < 0 {
		return Key{}, false
	}
	return k.all[i], true
}

// IDs names the keys, in the file's order.
func (k Keys) IDs() (ids []string) {
	for _, key := range k.all {
		ids = append(ids, key.ID)
	}
	return ids
}

// Wrap encrypts a secret, with a random nonce.
func (k Key) Wrap(secret []byte) []byte { return k.aead.Seal(nil, nil, secret, nil) }

// Unwrap returns the secret that this key has wrapped. It fails for any other bytes.
func (k Key) Unwrap(wrapped []byte) ([]byte, error) { return k.aead.Open(nil, nil, wrapped, nil) }

// Read returns the keys of a file, of which there is at least one.
func Read(path string) (Keys, error) {
	_, keys, err := read(path)
	return keys, err
}

// read returns a file's text in UTF-8, and its keys.
func read(path string) (text string, _ Keys, _ error) {
	saved, err := readBounded(path)
	if _, isKey := decodeKey(strings.TrimSpace(path)); isKey && err != nil {
		// The system's error would quote it.
		return "", Keys{}, errors.New("that is a key; save it in a file, and name the file")
	}
	if err != nil {
		return "", Keys{}, err
	}

	decoded, err := bom.Decode(saved)
	if err != nil {
		return "", Keys{}, fmt.Errorf("%s is no key file: %w", path, err)
	}
	keys, err := Parse(string(decoded))
	if err != nil {
		return "", Keys{}, fmt.Errorf("%s: %w", path, err)
	}
	return string(decoded), keys, nil
}

func readBounded(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	saved, err := io.ReadAll(io.LimitReader(file, maxFileBytes+1))
	if len(saved) > maxFileBytes {
		return nil, fmt.Errorf("%s is no key file, since it has more than %d MiB", path, maxFileBytes>>20)
	}
	return saved, err
}

var lineEndings = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// Parse returns the keys of a file's text, of which there is at least one.
func Parse(text string) (Keys, error) {
	var keys Keys
	lines := strings.Split(lineEndings.Replace(text), "\n")

	for i, line := range lines {
		line, _, _ = strings.Cut(line, "#")
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}

		secret, isKey := decodeKey(line)
		if !isKey {
			return Keys{}, fmt.Errorf("line %d is no key, which has 44 characters of Base64 or 64 hexadecimal digits; "+
				"copy it again, or begin a comment with #", i+1)
		}
		key, err := newKey(secret)
		if err != nil {
			return Keys{}, err
		}
		if i > 0 && namesOtherKey(lines[i-1], key) {
			return Keys{}, fmt.Errorf("line %d is not the key that the line before it names, so it may be mistyped; copy it again", i+1)
		}
		keys.all = append(keys.all, key)
	}

	if !keys.Given() {
		return Keys{}, errors.New("it has no key; put the key back, or remove the file and write a new one with: millrace security key FILE")
	}
	return keys, nil
}

var idComment = regexp.MustCompile(`^\s*# key ([0-9a-f]{12})\s*$`)

// namesOtherKey reports whether a line is the comment that WithNewKey writes, and not that of a key.
func namesOtherKey(line string, key Key) bool {
	match := idComment.FindStringSubmatch(line)
	return match != nil && match[1] != key.ID
}

func decodeKey(text string) (secret []byte, isKey bool) {
	secret, err := hex.DecodeString(text)
	if err != nil {
		secret, err = base64.StdEncoding.Strict().DecodeString(text)
	}
	return secret, err == nil && len(secret) == keyBytes
}

// newKey derives a key's ID and its cipher. They are independent, so the ID can be shown.
func newKey(secret []byte) (Key, error) {
	id, err := hkdf.Key(sha256.New, secret, nil, "millrace key id", idBytes)
	if err != nil {
		return Key{}, err
	}
	wrapping, err := hkdf.Key(sha256.New, secret, nil, "millrace key wrap", keyBytes)
	if err != nil {
		return Key{}, err
	}

	block, err := aes.NewCipher(wrapping)
	if err != nil {
		return Key{}, err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	return Key{ID: hex.EncodeToString(id), aead: aead}, err
}

// WithNewKey returns the text of a file with a new first key, and after it what the file has now. The
// file need not exist, and is not changed.
func WithNewKey(path string) (text string, _ Keys, _ error) {
	old, _, err := read(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", Keys{}, err
	}

	secret := make([]byte, keyBytes)
	rand.Read(secret)
	key, err := newKey(secret)
	if err != nil {
		return "", Keys{}, err
	}

	text = fmt.Sprintf("# key %s\n%s\n%s", key.ID, base64.StdEncoding.EncodeToString(secret), lineEndings.Replace(old))
	keys, err := Parse(text)
	return text, keys, err
}
