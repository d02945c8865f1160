package configs

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	mechanismsKey   = "sasl.enabled.mechanisms"
	reauthKey       = "connections.max.reauth.ms"
	loginBytesKey   = "sasl.server.max.receive.size"
	failureDelayKey = "connection.failed.authentication.delay.ms"

	defaultMechanisms = "SCRAM-SHA-256,SCRAM-SHA-512,PLAIN"
)

// saslKeys are the broker keys of the login.
var saslKeys = []configKey{
	{name: failureDelayKey, kind: typeInt, value: "100", most: capAt(5000), perListener: true, doc: "How long the response to a failed login waits, in milliseconds. It doubles with each further failure of the same address and name, up to 5 seconds."},
	{name: reauthKey, kind: typeLong, value: "0", low: anyNumber, perListener: true, perMechanism: true, doc: "How long a login lasts before the client must authenticate again, in milliseconds; 0 or less: for ever, or until its token expires."},
	{name: mechanismsKey, kind: typeList, value: defaultMechanisms, validate: checkMechanisms, perListener: true, doc: "The mechanisms with which clients can log in: SCRAM-SHA-256, SCRAM-SHA-512, PLAIN, OAUTHBEARER. Without TLS, the last two count only in the listener's own key."},
	{name: loginBytesKey, kind: typeInt, value: "65536", low: anyNumber, least: capAt(1 << 10), most: capAt(1 << 20), perListener: true, doc: "The longest request of a client that has not logged in, in bytes."},
}

// checkMechanisms accepts Kafka's default GSSAPI too, which matters only to a listener with SASL.
func checkMechanisms(value string) error {
	for _, name := range SplitList(value) {
		if !slices.Contains(saslMechanisms, strings.ToLower(name)) {
			return fmt.Errorf("%s: unknown mechanism %.40q; want a list of SCRAM-SHA-256, SCRAM-SHA-512, PLAIN and OAUTHBEARER", mechanismsKey, name)
		}
	}
	return nil
}

// SASL is the login of one listener.
type SASL struct {
	// Mechanisms are those that are enabled, in upper case. Withheld are those that the key of the
	// whole broker names, and that are off because the listener has no TLS.
	Mechanisms, Withheld []string
	MaxBytes             int32         // sasl.server.max.receive.size
	FailureDelay         time.Duration // connection.failed.authentication.delay.ms
}

// SASL returns the login of a listener whose protocol has one.
func (l Listener) SASL() (SASL, error) {
	s := SASL{MaxBytes: int32(l.number("", loginBytesKey)), FailureDelay: time.Duration(l.number("", failureDelayKey)) * time.Millisecond}
	list, own := l.Setting(mechanismsKey)
	for _, name := range SplitList(strings.ToUpper(cmp.Or(list, defaultMechanisms))) {
		switch {
		case name == "GSSAPI":
			return s, fmt.Errorf("%s of listener %s has GSSAPI: %s; take it out", mechanismsKey, l.Name, lacksKerberos)
		case name == "OAUTHBEARER":
			return s, fmt.Errorf("%s of listener %s has OAUTHBEARER, which this version lacks", mechanismsKey, l.Name)
		case slices.Contains(s.Mechanisms, name):
		case strings.HasPrefix(name, "SCRAM-") || l.Protocol.TLS() || own && list != "":
			s.Mechanisms = append(s.Mechanisms, name)
		case l.IsSet(mechanismsKey) && list != "":
			s.Withheld = append(s.Withheld, name)
		}
	}
	if len(s.Mechanisms) == 0 {
		return s, fmt.Errorf("listener %s has no mechanism: without TLS, %s would send secrets in the clear; use SASL_SSL, or accept that with %s=%[2]s",
			l.Name, strings.Join(s.Withheld, ","), l.Key(mechanismsKey))
	}
	return s, nil
}

// MaxLifetime returns connections.max.reauth.ms of a mechanism; 0 for no limit.
func (l Listener) MaxLifetime(mechanism string) time.Duration {
	if n := l.number(mechanism, reauthKey); n > 0 {
		return milliseconds(n)
	}
	return 0
}

// mechanismSetting returns the value of listener.name.NAME.MECHANISM.KEY, else that of Setting.
func (l Listener) mechanismSetting(mechanism, name string) string {
	if value, ok := l.static[l.Key(strings.ToLower(mechanism)+"."+name)]; ok {
		key, _ := findKey(brokerKeys, name)
		return key.canonical(trimValue(value))
	}
	value, _ := l.Setting(name)
	return value
}

func (l Listener) number(mechanism, name string) int64 {
	key, _ := findKey(brokerKeys, name)
	return key.number(l.mechanismSetting(mechanism, name))
}

// cutMechanism takes the mechanism off MECHANISM.KEY, if the key can be set for that mechanism.
func cutMechanism(name string) string {
	mechanism, rest, _ := strings.Cut(name, ".")
	key, ok := findKey(brokerKeys, rest)
	if !ok || !key.perMechanism || !slices.Contains(saslMechanisms, mechanism) || strings.Contains(rest, "oauthbearer") && mechanism != "oauthbearer" {
		return name
	}
	return rest
}
