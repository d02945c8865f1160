package webhook

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"hash"
	"strings"
	"sync"
)

const (
	secretPrefix = "whsec_"
	// minSecretBytes is the least that Standard Webhooks allows.
	minSecretBytes = 24
)

// secrets are the keys that sign each request. There are several during a rotation.
type secrets []*signer

// signer has HMACs with one key. It reuses them, since a new one costs more than the signature of a small body.
type signer struct{ macs sync.Pool }

func newSigner(key []byte) *signer {
	return &signer{macs: sync.Pool{New: func() any { return hmac.New(sha256.New, key) }}}
}

// appendSignature adds that of prefix and body to out.
func (s *signer) appendSignature(out, prefix, body []byte) []byte {
	mac := s.macs.Get().(hash.Hash)
	defer s.macs.Put(mac)

	mac.Reset()
	mac.Write(prefix)
	mac.Write(body)

	out = append(out, "v1,"...)
	return base64.StdEncoding.AppendEncode(out, mac.Sum(nil))
}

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
		all = append(all, newSigner(key))
	}
	return all, nil
}

// sign returns the value of the header webhook-signature, given that of webhook-timestamp.
func (s secrets) sign(m message, timestamp string) string {
	prefix := []byte(m.id + "." + timestamp + ".")

	header := make([]byte, 0, 128)
	for i, signer := range s {
		if i > 0 {
			header = append(header, ' ')
		}
		header = signer.appendSignature(header, prefix, m.body)
	}
	return string(header)
}
