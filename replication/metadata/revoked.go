package metadata

import (
	"cmp"
	"fmt"
	"iter"
	"strings"
)

const (
	// MaxRevoked is the most revoked certificates. Their list fits a string of Kafka's protocol.
	MaxRevoked = 500
	// maxSerial is the most digits of a serial number. RFC 5280 allows 40.
	maxSerial = 64
)

// ParseSerial returns the serial number of a certificate as the metadata stores it: lower-case
// hexadecimal without leading zeros. It also accepts the spellings of openssl and keytool.
func ParseSerial(text string) (string, error) {
	digits := strings.ToLower(strings.TrimSpace(text))
	digits = strings.ReplaceAll(strings.TrimPrefix(strings.TrimPrefix(digits, "serial="), "0x"), ":", "")
	if digits == "" || len(digits) > maxSerial || strings.Trim(digits, "0123456789abcdef") != "" {
		return "", fmt.Errorf("%.80q is no serial number of a certificate: want up to %d hexadecimal digits, "+
			"as from: openssl x509 -noout -serial -in FILE", text, maxSerial)
	}
	return trimSerial(digits), nil
}

func trimSerial(digits string) string { return cmp.Or(strings.TrimLeft(digits, "0"), "0") }

// RevokeSerials changes the list of revoked certificates.
//
//	add, remove: each u32 n, n x (u32 length, serial)
type RevokeSerials struct {
	// Add are serial numbers to revoke, and Remove those to accept again; see [ParseSerial]. One that
	// is in both is revoked.
	Add, Remove []string
}

func (*RevokeSerials) number() number { return numberRevokeSerials }

func (r *RevokeSerials) fields(c *coder) {
	list(c, &r.Add, 4, (*coder).text)
	list(c, &r.Remove, 4, (*coder).text)
}

func (r *RevokeSerials) apply(d *draft) Result {
	if r := d.needSecurity("revoking a certificate"); r.Code != OK {
		return r
	}
	s := &d.security
	for i, text := range append(r.Remove[:len(r.Remove):len(r.Remove)], r.Add...) {
		serial, err := ParseSerial(text)
		if err != nil {
			return reject(Malformed, "%v", err)
		}
		if i < len(r.Remove) {
			s.revoked = tableRemove(s.revoked, []byte(serial))
		} else if s.revoked = tablePut(s.revoked, []byte(serial), serial); tableSize(s.revoked) > MaxRevoked {
			return reject(LimitReached, "more than %d certificates would be revoked, which is the limit: "+
				"remove those that have expired from the list, or replace the CA", MaxRevoked)
		}
	}
	s.revokedVersion = d.index
	return Result{}
}

// Revoked reports whether the certificate with this serial number, in lower-case hexadecimal, is
// revoked. The empty serial is not.
func (v *View) Revoked(serial string) bool {
	_, ok := tableGet(v.security.revoked, []byte(trimSerial(serial)))
	return ok && serial != ""
}

// RevokedSerials yields the serial numbers of the revoked certificates in alphabetical order.
func (v *View) RevokedSerials() iter.Seq[string] { return tableValues(v.security.revoked) }

// RevokedVersion returns a number that changes whenever the list of revoked certificates does.
func (v *View) RevokedVersion() uint64 { return v.security.revokedVersion }
