package configs

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
)

const (
	listenersKey   = "listeners"
	advertisedKey  = "advertised.listeners"
	protocolMapKey = "listener.security.protocol.map"
	controllersKey = "controller.listener.names"
	interBrokerKey = "inter.broker.listener.name"

	// maxListeners and maxListenerName bound what a broker publishes in the metadata.
	maxListeners    = 16
	maxListenerName = 64
)

// endpoint is an entry of listeners or advertised.listeners.
type endpoint struct{ name, address string }

// parseEndpoints reads a list of NAME://host:port.
func parseEndpoints(key, list string) (all []endpoint, err error) {
	for item := range strings.SplitSeq(list, ",") {
		if item = strings.TrimSpace(item); item == "" {
			continue
		}
		name, address, ok := strings.Cut(item, "://")
		name = strings.ToUpper(name)
		_, _, malformed := net.SplitHostPort(address)
		switch {
		case strings.Contains(address, "://"):
			return nil, fmt.Errorf("%s: %.80q: separate the listeners with commas", key, item)
		case !ok || malformed != nil || name == "":
			return nil, fmt.Errorf("%s: %.80q: want NAME://host:port, such as PLAINTEXT://:9092 or OUT://[::1]:19092", key, item)
		case len(name) > maxListenerName || strings.Trim(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-") != "":
			return nil, fmt.Errorf("%s: %.80q: want a name of up to %d letters, digits, _ and -, without quotes", key, item, maxListenerName)
		case slices.ContainsFunc(all, func(e endpoint) bool { return e.name == name }):
			return nil, fmt.Errorf("%s: %s is given twice; give each listener a name of its own, such as IN and OUT", key, name)
		case len(all) == maxListeners:
			return nil, fmt.Errorf("%s: a broker has at most %d listeners", key, maxListeners)
		}
		all = append(all, endpoint{name, address})
	}
	return all, nil
}

// parseProtocolMap reads a value of listener.security.protocol.map.
func parseProtocolMap(value string) (map[string]Protocol, error) {
	protocols := map[string]Protocol{}
	for _, item := range SplitList(strings.ToUpper(value)) {
		name, text, _ := strings.Cut(item, ":")
		name = trimValue(name)
		protocol := Protocol(trimValue(text))
		if !protocol.valid() || name == "" {
			return nil, fmt.Errorf("%s: %.80q: want NAME:PROTOCOL, such as INTERNAL:PLAINTEXT; the protocols are PLAINTEXT, SSL, SASL_PLAINTEXT and SASL_SSL", protocolMapKey, item)
		}
		if earlier, ok := protocols[name]; ok && earlier != protocol {
			return nil, fmt.Errorf("%s gives %.80s both %s and %s; keep one", protocolMapKey, name, earlier, protocol)
		}
		protocols[name] = protocol
	}
	return protocols, nil
}

func checkProtocolMap(value string) error {
	_, err := parseProtocolMap(value)
	return err
}

// listenerPlan turns the flags and Kafka's keys into a broker's listeners.
type listenerPlan struct {
	Startup
	defaultAddr        string
	listed, advertised []endpoint // without those of controllers
	protocols          map[string]Protocol
	controllers        []string
}

// planListeners returns the listeners, the main one first. It returns none, and no error, if the
// protocol map is malformed, which NewBroker reports.
func (c Startup) planListeners(defaultAddr string) ([]Listener, error) {
	p := listenerPlan{Startup: c, defaultAddr: defaultAddr, controllers: SplitList(strings.ToUpper(c.get(controllersKey)))}
	var malformed, listedErr, advertisedErr error
	p.protocols, malformed = parseProtocolMap(c.get(protocolMapKey))
	p.listed, listedErr = parseEndpoints(listenersKey, c.get(listenersKey))
	p.advertised, advertisedErr = parseEndpoints(advertisedKey, c.get(advertisedKey))
	if err := errors.Join(listedErr, advertisedErr); err != nil || malformed != nil {
		return nil, err
	}
	controller := func(e endpoint) bool { return slices.Contains(p.controllers, e.name) }
	p.listed, p.advertised = slices.DeleteFunc(p.listed, controller), slices.DeleteFunc(p.advertised, controller)
	build := p.fromList
	if len(p.listed) == 0 {
		build = p.fromFlag
	}
	all, err := build()
	if err != nil {
		return nil, err
	}
	if err := errors.Join(p.advertise(all), p.checkOwnKeys(all), p.checkBetweenBrokers()); err != nil {
		return nil, err
	}
	return mainFirst(all), nil
}

// fromFlag returns the one listener of --kafka-addr.
func (p *listenerPlan) fromFlag() ([]Listener, error) {
	protocol := Plaintext
	if p.CertsDir != "" {
		protocol = SASLSSL
	}
	l := p.listener(string(protocol), protocol, cmp.Or(p.KafkaAddr, p.defaultAddr))
	if len(p.advertised) == 1 {
		l.Name = p.advertised[0].name
	}
	named, err := p.protocolOf(l.Name)
	switch {
	case err != nil:
		return nil, err
	case len(p.advertised) > 1, named != protocol && len(p.advertised) == 1:
		var wanted []string
		for _, e := range p.advertised {
			_, port, _ := net.SplitHostPort(e.address)
			wanted = append(wanted, e.name+"://:"+port)
		}
		return nil, fmt.Errorf("%s is set without %s, so the broker has only the %s listener of --kafka-addr; add %[2]s=%[4]s",
			advertisedKey, listenersKey, protocol, strings.Join(wanted, ","))
	case named != protocol:
		return nil, fmt.Errorf("%s gives %s the protocol %s, but the listener of --kafka-addr is %s; give its address with %s=%[2]s://host:port instead",
			protocolMapKey, l.Name, named, protocol, listenersKey)
	}
	return []Listener{l}, nil
}

// fromList returns the entries of the key listeners. The flags of the short form may repeat what a
// single entry says.
func (p *listenerPlan) fromList() (all []Listener, err error) {
	if p.KafkaAddr != "" && p.KafkaAddr != p.defaultAddr && (len(p.listed) > 1 || p.KafkaAddr != p.listed[0].address) {
		return nil, fmt.Errorf("%s gives %.200q, but --kafka-addr is %q; leave one of them out", listenersKey, p.get(listenersKey), p.KafkaAddr)
	}
	var faults []error
	for _, e := range p.listed {
		protocol, err := p.protocolOf(e.name)
		l := p.listener(e.name, protocol, e.address)
		l.Listed = true
		all, faults = append(all, l), append(faults, err)
	}
	return all, errors.Join(faults...)
}

func (c Startup) listener(name string, protocol Protocol, address string) Listener {
	return Listener{Name: name, Protocol: protocol, Address: address, static: c.static, certsDir: c.CertsDir}
}

// protocolOf returns the protocol of a listener. One that the map leaves out is plaintext only if
// nothing suggests that the operator expects more.
func (p *listenerPlan) protocolOf(name string) (Protocol, error) {
	if protocol, ok := p.protocols[name]; ok {
		return protocol, nil
	}
	if Protocol(name).valid() {
		return Protocol(name), nil
	}
	if name == "CONTROLLER" {
		return "", fmt.Errorf("%s: CONTROLLER is not needed, since brokers reach each other at --rpc-addr; remove it, or set %s=CONTROLLER", listenersKey, controllersKey)
	}
	if sign := p.signOfSecurity(); sign != "" {
		return "", fmt.Errorf("%s is not in %s, and is not taken for plaintext because of %s; add %[1]s:SASL_SSL, %[1]s:SSL, %[1]s:SASL_PLAINTEXT or %[1]s:PLAINTEXT to that key",
			name, protocolMapKey, sign)
	}
	return Plaintext, nil
}

// signOfSecurity names a setting that has to do with security, or returns "".
func (p *listenerPlan) signOfSecurity() string {
	switch {
	case p.CertsDir != "":
		return "--certs-dir"
	case p.BootstrapsUser:
		return "--bootstrap-user-file"
	}
	for _, e := range slices.Concat(p.listed, p.advertised) {
		secure := func(word string) bool { return strings.Contains(e.name, word) }
		if _, mapped := p.protocols[e.name]; !mapped && slices.ContainsFunc([]string{"SSL", "TLS", "SASL", "SECURE"}, secure) {
			return "the name " + e.name
		}
	}
	for _, name := range sortedKeys(p.protocols) {
		if protocol := p.protocols[name]; protocol != Plaintext && name != string(protocol) {
			return fmt.Sprintf("%.80s:%s", name, protocol)
		} else if protocol != Plaintext && slices.ContainsFunc(p.listed, func(e endpoint) bool { return e.name == name }) {
			return "the listener " + name
		}
	}
	for _, name := range sortedKeys(p.static) {
		about := func(word string) bool { return strings.Contains("."+name, word) }
		key, known := staticKey(name)
		if known && key.canonical(p.get(name)) != key.value && slices.ContainsFunc([]string{".ssl.", ".sasl.", ".authorizer", ".super.users"}, about) {
			return name
		}
	}
	return ""
}

// advertise gives the listeners their advertised addresses.
func (p *listenerPlan) advertise(all []Listener) error {
	for _, e := range p.advertised {
		i := slices.IndexFunc(all, func(l Listener) bool { return l.Name == e.name })
		if i < 0 {
			return fmt.Errorf("%s names %s, but the broker's listeners are %s; use the same names in %s", advertisedKey, e.name, listenerNames(all), listenersKey)
		}
		all[i].Advertised = e.address
	}
	switch {
	case p.Advertise == "":
	case len(all) > 1:
		return fmt.Errorf("--advertise is for a broker with one listener, but this one has %s; use %s=NAME://host:port,... instead", listenerNames(all), advertisedKey)
	case all[0].Advertised != "" && all[0].Advertised != p.Advertise:
		return fmt.Errorf("%s gives %q, but --advertise is %q; leave one of them out", advertisedKey, all[0].Advertised, p.Advertise)
	default:
		all[0].Advertised = p.Advertise
	}
	return nil
}

// checkOwnKeys rejects the keys of listeners that the broker does not have. Kafka ignores them, and
// so a typing mistake turns off what the key was meant to turn on.
func (p *listenerPlan) checkOwnKeys(all []Listener) error {
	var faults []error
	for _, name := range sortedKeys(p.static) {
		listener, key, ok := splitListenerKey(name)
		if _, known := staticKey(name); !ok || !known { // NewBroker reports it
			continue
		}
		switch i := slices.IndexFunc(all, func(l Listener) bool { return strings.EqualFold(l.Name, listener) }); {
		case i < 0:
			faults = append(faults, fmt.Errorf("%.160s is for no listener: the broker's listeners are %s; correct the name, or leave the key out", name, listenerNames(all)))
		case name != all[i].Key(key):
			faults = append(faults, fmt.Errorf("%.160s: write the listener's name in lower case: %s", name, all[i].Key(key)))
		case strings.Contains("."+key, ".ssl.") && !all[i].Protocol.TLS(), strings.Contains("."+key, ".sasl.") && !all[i].Protocol.SASL():
			faults = append(faults, fmt.Errorf("%s would have no effect, since the protocol of %s is %s; change that in %s, or leave the key out", name, all[i].Name, all[i].Protocol, protocolMapKey))
		}
	}
	return errors.Join(faults...)
}

// checkBetweenBrokers rejects a secure protocol on Kafka's listeners between nodes if the RPC port,
// which takes their place, would be open without anybody having said so.
func (p *listenerPlan) checkBetweenBrokers() error {
	if certificate, _ := p.Setting(KeystoreKey); !p.Joins || certificate != "" || p.RPCTLS != "" {
		return nil
	}
	for _, key := range []string{controllersKey, interBrokerKey} {
		for _, name := range SplitList(strings.ToUpper(p.get(key))) {
			if protocol := cmp.Or(p.protocols[name], Protocol(name)); protocol.TLS() || protocol.SASL() {
				return fmt.Errorf("%s asks for %s between brokers, but they use --rpc-addr, which has no certificate; give --certs-dir, or accept plaintext there with --rpc-tls=off", key, protocol)
			}
		}
	}
	return nil
}

// mainFirst moves the main listener to the front: PLAINTEXT, else the first of that protocol, else
// the first. Its address is the one in the broker's registration.
func mainFirst(all []Listener) []Listener {
	i := slices.IndexFunc(all, func(l Listener) bool { return l.Protocol == Plaintext && l.Name == string(Plaintext) })
	if i < 0 {
		i = max(0, slices.IndexFunc(all, func(l Listener) bool { return l.Protocol == Plaintext }))
	}
	return slices.Concat(all[i:i+1], all[:i], all[i+1:])
}

func listenerNames(all []Listener) string {
	names := make([]string, len(all))
	for i, l := range all {
		names[i] = l.Name
	}
	return strings.Join(names, ", ")
}
