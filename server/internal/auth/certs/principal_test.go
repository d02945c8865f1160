package certs

import (
	"crypto/x509"
	"encoding/asn1"
	"strconv"
	"strings"
	"testing"
)

// named returns a certificate whose subject has the given parts, in the order of its encoding.
func named(parts ...attributeSET) *x509.Certificate {
	raw, err := asn1.Marshal(parts)
	if err != nil {
		panic(err)
	}
	return &x509.Certificate{RawSubject: raw}
}

// tagged returns a part with one attribute, whose type is a keyword or an OID.
func tagged(kind string, tag int, value string) attributeSET {
	for oid, keyword := range keywords {
		if keyword == kind {
			kind = oid
		}
	}
	a := attribute{Value: asn1.RawValue{Tag: tag, Bytes: []byte(value)}}
	for arc := range strings.SplitSeq(kind, ".") {
		n, _ := strconv.Atoi(arc)
		a.Type = append(a.Type, n)
	}
	return attributeSET{a}
}

func part(kind, value string) attributeSET { return tagged(kind, asn1.TagUTF8String, value) }

// subjects has what X500Principal.getName of Java 25 gives, which is Kafka's principal.
var subjects = map[string]*x509.Certificate{
	"CN=alice,OU=b,OU=a,O=Example,L=Rome,ST=Lazio,C=IT": named(tagged("C", asn1.TagPrintableString, "IT"), part("ST", "Lazio"),
		part("L", "Rome"), part("O", "Example"), part("OU", "a"), part("OU", "b"), part("CN", "alice")),
	"C=US,O=Example,CN=first":             named(part("CN", "first"), part("O", "Example"), part("C", "US")),
	"UID=u,STREET=s,DC=example,DC=org":    named(tagged("DC", asn1.TagIA5String, "org"), part("DC", "example"), part("STREET", "s"), part("UID", "u")),
	"CN=a+OU=b,O=c":                       named(part("O", "c"), append(part("OU", "b"), part("CN", "a")...)),
	`CN=Doe\, John\,OU\=admins`:           named(part("CN", "Doe, John,OU=admins")),
	`CN=\#a\+\<\>\;\"\\/\#`:               named(part("CN", `#a+<>;"\/#`)),
	`CN=\ \ a  b\00\ ,O=`:                 named(part("O", ""), part("CN", "  a  b\x00 ")),
	"CN=Zoë 東京":                           named(part("CN", "Zoë 東京")),
	"CN=Zoë,O=é":                          named(tagged("O", asn1.TagT61String, "\xe9"), tagged("CN", asn1.TagBMPString, "\x00Z\x00o\x00\xeb")),
	"CN=#120131":                          named(tagged("CN", asn1.TagNumericString, "1")),
	"2.5.4.5=#130137,2.5.4.17=#0c0131":    named(part("2.5.4.17", "1"), tagged("2.5.4.5", asn1.TagPrintableString, "7")),
	"1.2.840.113549.1.9.1=#1603614062,O=": named(part("O", ""), tagged("1.2.840.113549.1.9.1", asn1.TagIA5String, "a@b")),
}

func TestSubjectsAreSpelledAsInJava(t *testing.T) {
	for want, c := range subjects {
		if got, err := Subject(c); got != want || err != nil {
			t.Errorf("got %s, %v; want %s", got, err, want)
		}
	}
}

// mappings are applied to CN=Alice,OU=a/b,O=Example.
var mappings = map[string]string{
	"DEFAULT":                 "User:CN=Alice,OU=a/b,O=Example",
	"RULE:^CN=(.*?),.*$/$1/":  "User:Alice",
	"RULE:CN=(.*?),.*/$1_x/L": "User:alice_x",
	" RULE:^CN=Bob,.*$/bob/ ,\n RULE:^CN=(.*),OU=(.*),O=.*$/$1@$2/U, DEFAULT": "User:ALICE@A/B",
	`RULE:^CN=(?<cn>\w+),OU=a\/b,.*$/${cn}\/\$1/,`:                            "User:Alice/$1",
	"RULE:^CN=(.*?),.*$/$12$4/":                                               "User:Alice2$4",
	"RULE:CN=Alice/x/,DEFAULT":                                                "User:CN=Alice,OU=a/b,O=Example",

	"RULE:CN=Alice|x/x/":      "no rule of ssl.principal.mapping.rules matches",
	"RULE:^.*$//,DEFAULT":     "empty user name",
	"":                        "there is no rule",
	"RULE:^CN=(.*)$/$1":       "rule 1, at",
	"DEFAULT,default":         "rule 2, at",
	"RULE:a/b/l,DEFAULT":      "rule 1, at",
	"RULE:(?!x).*/a/":         "no lookaround",
	"RULE:.*)|(?:.*/a/":       "rule 1: error parsing",
	"RULE:^.*$/$1/":           "$1 in the replacement names no group",
	"RULE:^(.*)$/${cn}/":      "${cn} in the replacement names no group",
	"RULE:^(.*)$/5$/,DEFAULT": "$ in the replacement names no group",
}

func TestMappingRules(t *testing.T) {
	for text, want := range mappings {
		got := ""
		rules, err := ParseRules(text)
		if err == nil {
			got, err = rules.Principal(named(part("O", "Example"), part("OU", "a/b"), part("CN", "Alice")))
		}
		if err == nil && got != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q gives %q, %v; want %s", text, got, err, want)
		}
	}
}

func FuzzPrincipal(f *testing.F) {
	for text := range mappings {
		f.Add(text, named(part("O", "Example"), part("CN", "Alice")).RawSubject)
	}
	for _, c := range subjects {
		f.Add("DEFAULT", c.RawSubject)
	}
	f.Fuzz(func(t *testing.T, text string, subject []byte) {
		rules, _ := ParseRules(text) // after an error there are none, and so no principal
		if got, err := rules.Principal(&x509.Certificate{RawSubject: subject}); err == nil && (len(rules) == 0 || len(got) <= len("User:")) {
			t.Errorf("%q gives %q", text, got)
		}
	})
}
