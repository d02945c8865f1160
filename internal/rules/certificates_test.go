package rules

import (
	"crypto/x509"
	"strings"
	"testing"
)

func TestFlaws(t *testing.T) {
	for algorithm, want := range map[x509.SignatureAlgorithm]string{
		x509.SHA256WithRSA: "", x509.PureEd25519: "", x509.ECDSAWithSHA1: "with SHA-1", x509.MD5WithRSA: "with MD5",
		x509.DSAWithSHA256: "with DSA", x509.UnknownSignatureAlgorithm: "not supported",
	} {
		c := &x509.Certificate{SignatureAlgorithm: algorithm, RawIssuer: []byte("ca")}
		if got := ChainFlaw(x509.UnknownAuthorityError{Cert: c}); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%v: got %q, want %q", algorithm, got, want)
		}
		if c.RawSubject = c.RawIssuer; SignatureFlaw(c) != "" {
			t.Errorf("%v is a flaw of a root", algorithm)
		}
	}
}
