package webhook

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
)

const (
	secretPrefix = "whsec_"
	// minSecretBytes is the least that Standard Webhooks allows.
	minSecretBytes = 24
)

// secrets are the keys that sign each request. There are several during a rotation.
type secrets [][]byte

// parseSecrets reads secrets that are separated by spaces. Its errors follow the name of the file's key.
func parseSecrets(text string) (secrets, error) {
	var all secrets
	for _, word := range strings.Fields(text) {
		encoded, hasPrefix := strings.CutPrefix(word, secretPrefix)
		key, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(encoded, "="))
		if !hasPrefix || err != nil {
			return nil, errors.New("must hold whsec_ and base64")
		}

		if len(key) < minSecretBytes {
			return nil, fmt.Errorf("has a secret of %d bytes, and needs %d or more; make one with: echo whsec_$(openssl rand -base64 32)", len(key), minSecretBytes)
		}
		all = append(all, key)
	}
	return all, nil
}

// sign returns the value of the header webhook-signature, given that of webhook-timestamp.
func (s secrets) sign(m message, timestamp string) string {
	prefix := []byte(m.id + "." + timestamp + ".")

	signatures := make([]string, len(s))
	for i, key := range s {
		mac := hmac.New(sha256.New, key)
		mac.Write(prefix)
		mac.Write(m.body)
		signatures[i] = "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
	}
	return strings.Join(signatures, " ")
}
