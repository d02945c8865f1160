package configs

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// Protocol is the security protocol of a listener.
type Protocol string

// The security protocols. Each is also the name of a listener that needs no entry in
// listener.security.protocol.map.
const (
	Plaintext     Protocol = "PLAINTEXT"
	SSL           Protocol = "SSL"
	SASLPlaintext Protocol = "SASL_PLAINTEXT"
	SASLSSL       Protocol = "SASL_SSL"
)

// TLS reports whether connections are encrypted.
func (p Protocol) TLS() bool { return p == SSL || p == SASLSSL }

// SASL reports whether clients must log in.
func (p Protocol) SASL() bool { return p == SASLPlaintext || p == SASLSSL }

func (p Protocol) valid() bool { return p == Plaintext || p.TLS() || p.SASL() }

const (
	// listenerPrefix begins the name of a broker key that applies to one listener.
	listenerPrefix = "listener.name."
	// OwnListener is the prefix of the keys for the listener PLAINTEXT, the only ones of a listener
	// that can be altered while a broker runs.
	OwnListener = listenerPrefix + "plaintext."

	KeystoreKey   = "ssl.keystore.location"
	PrivateKeyKey = "millrace.ssl.key.location"
	TruststoreKey = "ssl.truststore.location"
)

// certsDirFiles are the files of --certs-dir, by the key whose default each is.
var certsDirFiles = map[string]string{KeystoreKey: "node.crt", PrivateKeyKey: "node.key", TruststoreKey: "ca.crt"}

// Listener is one address at which a broker serves clients. See [Startup.Merge].
type Listener struct {
	// Name is in upper case, as in Kafka.
	Name     string
	Protocol Protocol
	// Address is the host:port to listen on, and Advertised the one for clients, or "".
	Address, Advertised string
	// Listed says that the key listeners gives the address, and not --kafka-addr.
	Listed bool

	static   map[string]string
	certsDir string
}

// Key returns the name of a broker key for this listener alone.
func (l Listener) Key(key string) string { return listenerPrefix + strings.ToLower(l.Name) + "." + key }

// Setting returns the static value of a broker key for this listener, in its canonical spelling:
// that of listener.name.NAME.KEY (own), else that of KEY, else the default. --certs-dir gives the
// defaults of the three files. A private key is never taken from a weaker source than its
// certificate, whose file is then expected to hold both.
func (l Listener) Setting(key string) (value string, own bool) {
	value, source := l.lookup(key)
	if _, certificate := l.lookup(KeystoreKey); key == PrivateKeyKey && certificate > source {
		return "", false
	}
	return value, source == fromListener
}

// IsSet reports whether a key is given, for this listener or for the whole broker.
func (l Listener) IsSet(key string) bool {
	_, source := l.lookup(key)
	return source != fromDefault
}

// The sources of a listener's setting, weakest first.
const (
	fromDefault = iota
	fromBroker
	fromListener
)

func (l Listener) lookup(name string) (value string, source int) {
	key, known := findKey(brokerKeys, name)
	if !known {
		key = &configKey{kind: typeString}
	}
	file, isFile := certsDirFiles[name]
	for i, spelling := range []string{l.Key(name), name} {
		if value, ok := l.static[spelling]; ok && (!isFile || trimValue(value) != "") {
			return key.canonical(trimValue(value)), fromListener - i
		}
	}
	if isFile && l.certsDir != "" {
		return filepath.Join(l.certsDir, file), fromDefault
	}
	return key.value, fromDefault
}

// splitListenerKey splits listener.name.NAME.KEY.
func splitListenerKey(name string) (listener, key string, ok bool) {
	rest, ok := strings.CutPrefix(name, listenerPrefix)
	listener, key, _ = strings.Cut(rest, ".")
	return listener, key, ok
}

// staticKey returns the definition of a key that a broker can be started with. That of
// listener.name.NAME.KEY is derived from KEY, if KEY is marked perListener.
func staticKey(name string) (*configKey, bool) {
	if key, ok := findKey(brokerKeys, name); ok {
		return key, true
	}
	listener, base, ok := splitListenerKey(name)
	key, known := findKey(brokerKeys, cutMechanism(base))
	if !ok || !known || !key.perListener || key.unsupported != "" || listener == "" {
		return nil, false
	}
	own := *key
	own.name, own.dynamic = name, false
	return &own, true
}

// saslMechanisms are those that Kafka's keys may name between the listener and the key.
var saslMechanisms = []string{"plain", "scram-sha-256", "scram-sha-512", "oauthbearer", "gssapi"}

// unknownListenerKey says why a name that begins with listenerPrefix is not accepted.
func unknownListenerKey(name string) error {
	listener, base, _ := splitListenerKey(name)
	mechanism, rest, _ := strings.Cut(base, ".")
	byMechanism := slices.Contains(saslMechanisms, strings.ToLower(mechanism))
	if byMechanism {
		base = rest
	}
	key, known := findKey(brokerKeys, base)
	switch {
	case !known:
		text := "want listener.name.NAME.KEY, with a broker configuration as KEY"
		if best := nearestKey(brokerKeys, base, 1+min(len(base), longestKey)/3); best != "" && base != "" {
			text = fmt.Sprintf("did you mean %.160q?", listenerPrefix+listener+"."+best)
		}
		return fmt.Errorf("unknown broker configuration %.160q; %s", name, text)
	case key.unsupported != "":
		return fmt.Errorf("%.160q cannot be set: %s; leave it out", name, key.unsupported)
	case key.ignored() && !key.perListener:
		return fmt.Errorf("%.160q would have no effect: %s; leave it out", name, key.whyIgnored())
	case !key.perListener:
		return fmt.Errorf("%.160q cannot be set for one listener; set %s for the whole broker", name, base)
	case byMechanism:
		return fmt.Errorf("%.160q cannot be set for one mechanism; set %.160s", name, listenerPrefix+listener+"."+base)
	case key.alterable():
		return fmt.Errorf("%.160q is read-only while a broker runs; start it with that key, or set %s", name, base)
	}
	return fmt.Errorf("%.160q is read-only while a broker runs; start it with that key", name)
}
