// Package scramkeys derives the keys of SCRAM (RFC 5802) from a password.
package scramkeys

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"hash"
)

// Hash is the hash function of a mechanism.
type Hash struct {
	// Size is that of a sum, and so of keys and proofs.
	Size int

	newHash func() hash.Hash
}

// The hash functions of SCRAM-SHA-256 and SCRAM-SHA-512.
var (
	SHA256 = Hash{Size: sha256.Size, newHash: sha256.New}
	SHA512 = Hash{Size: sha512.Size, newHash: sha512.New}
)

// Salted returns the SaltedPassword.
func (h Hash) Salted(password string, salt []byte, iterations int32) ([]byte, error) {
	return pbkdf2.Key(h.newHash, password, salt, int(iterations), h.Size)
}

// StoredKey returns the key with which a server checks a client's proof.
func (h Hash) StoredKey(salted []byte) []byte { return h.Sum(h.MAC(salted, "Client Key")) }

// ServerKey returns the key with which a server signs its last message.
func (h Hash) ServerKey(salted []byte) []byte { return h.MAC(salted, "Server Key") }

// MAC returns the HMAC of a message.
func (h Hash) MAC(key []byte, message string) []byte {
	mac := hmac.New(h.newHash, key)
	mac.Write([]byte(message))
	return mac.Sum(nil)
}

// Sum returns the hash of some bytes.
func (h Hash) Sum(data []byte) []byte {
	sum := h.newHash()
	sum.Write(data)
	return sum.Sum(nil)
}
