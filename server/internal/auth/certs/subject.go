package certs

import (
	"crypto/x509"
	"encoding/asn1"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"unicode/utf16"
)

// keywords names the attributes that RFC 2253 names. Any other is spelled as its OID.
var keywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O", "2.5.4.11": "OU",
	"0.9.2342.19200300.100.1.1": "UID", "0.9.2342.19200300.100.1.25": "DC",
}

type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// attributeSET is one part of a name. Package asn1 reads a type whose name ends in SET as a set.
type attributeSET []attribute

// Subject spells the subject of a certificate as Java's X500Principal does for RFC 2253, so that
// ACLs written for Kafka keep their meaning. pkix.Name would reorder and merge attributes.
func Subject(c *x509.Certificate) (string, error) {
	var name []attributeSET
	if rest, err := asn1.Unmarshal(c.RawSubject, &name); err != nil || len(rest) > 0 {
		return "", errors.New("the subject of the certificate is corrupt: have it issued again")
	}
	var parts []string
	for _, set := range slices.Backward(name) {
		var attributes []string
		for _, a := range set {
			attributes = append(attributes, a.String())
		}
		parts = append(parts, strings.Join(attributes, "+"))
	}
	return strings.Join(parts, ","), nil
}

func (a attribute) String() string {
	keyword, named := keywords[a.Type.String()]
	if !named {
		keyword = a.Type.String()
	}
	if text, ok := a.text(); ok && named {
		return keyword + "=" + escape(text)
	}
	return keyword + "=#" + hex.EncodeToString(a.Value.FullBytes)
}

// text returns the value if it is of a string type.
func (a attribute) text() (string, bool) {
	b := a.Value.Bytes
	if a.Value.Class != asn1.ClassUniversal || a.Value.IsCompound {
		return "", false
	}
	var units []uint16
	switch a.Value.Tag {
	case asn1.TagUTF8String, asn1.TagPrintableString, asn1.TagIA5String, asn1.TagGeneralString:
		return string(b), true
	case asn1.TagT61String: // in practice Latin-1
		for _, c := range b {
			units = append(units, uint16(c))
		}
	case asn1.TagBMPString:
		for ; len(b) >= 2; b = b[2:] {
			units = append(units, binary.BigEndian.Uint16(b))
		}
	default:
		return "", false
	}
	return string(utf16.Decode(units)), true
}

// escape escapes a value so that it cannot pass for several attributes.
func escape(text string) string {
	const blanks = " \r"
	first, end := len(text)-len(strings.TrimLeft(text, blanks)), len(strings.TrimRight(text, blanks))
	var out strings.Builder
	for i, r := range text {
		if r == 0 {
			out.WriteString(`\00`)
			continue
		}
		if i < first || i >= end || strings.ContainsRune(`,=+<>#;"\`, r) {
			out.WriteByte('\\')
		}
		out.WriteRune(r)
	}
	return out.String()
}
