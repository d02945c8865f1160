package security

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/internal/protocol"
)

// The keys that describe listeners.
const (
	listenersKey  = "listeners"
	advertisedKey = "advertised.listeners"
	protocolsKey  = "listener.security.protocol.map"
)

// PlanMigration takes the brokers of a running cluster without TLS, and returns them as Migrating,
// with a SASL_SSL listener beside those that they have. Its port is the next free one, or that of
// Layout.Port on the first broker; the others keep their distance to it. Of the layout only Port and
// ExtraHosts count.
func PlanMigration(running []Broker, layout Layout) ([]Broker, error) {
	if len(running) == 0 {
		return nil, errors.New("a cluster needs a broker")
	}
	extra, err := parseHosts(layout.ExtraHosts)
	if err != nil {
		return nil, err
	}
	brokers, old := slices.Clone(running), make([][]configs.Listener, len(running))
	for i := range brokers {
		b := &brokers[i]
		if old[i], err = b.listenersWith(""); err != nil {
			return nil, fmt.Errorf("broker %d: %w", b.ID, err)
		}
		b.Hosts = append(b.knownHosts(old[i]), extra...)
		b.setListeners(old[i])
	}
	shift, err := freeShift(brokers, old, layout.Port)
	if err != nil {
		return nil, err
	}
	for i := range brokers {
		b, main := &brokers[i], old[i][0]
		added := configs.Listener{Name: string(configs.SASLSSL), Protocol: configs.SASLSSL,
			Address:    address(hostOf(main.Address), portOf(main.Address)+shift),
			Advertised: address(b.Hosts[0], portOf(cmp.Or(main.Advertised, main.Address))+shift)}
		b.Migrating = true
		b.setListeners(append(old[i], added))
	}
	return brokers, nil
}

// knownHosts returns every host by which a running broker is known, the one for clients first. A
// loopback address is that only if the main listener says so, or if there is no other.
func (b Broker) knownHosts(listeners []configs.Listener) (hosts []string) {
	rest := append(slices.Clone(b.Hosts), hostOf(b.RPCAdvertise), hostOf(b.RPCAddr))
	for _, l := range listeners[1:] {
		rest = append(rest, hostOf(l.Advertised), hostOf(l.Address))
	}
	rest = slices.DeleteFunc(rest, isLoopback)
	for _, text := range slices.Concat([]string{hostOf(listeners[0].Advertised), hostOf(listeners[0].Address)}, rest, []string{"127.0.0.1"}) {
		if host, err := parseHost(text); err == nil && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// freeShift returns the distance from each broker's main port to that of its new listener.
func freeShift(brokers []Broker, listeners [][]configs.Listener, port int) (int, error) {
	obstacle := func(shift int) error {
		for i, b := range brokers {
			main := listeners[i][0]
			for _, wanted := range []int{portOf(main.Address) + shift, portOf(cmp.Or(main.Advertised, main.Address)) + shift} {
				if wanted < 1 || wanted > lastPort {
					return fmt.Errorf("the new listener of broker %d would have port %d: choose another --port", b.ID, wanted)
				}
				if other, taken := portOwner(brokers, b.Hosts[0], wanted); taken {
					return fmt.Errorf("the new listener of broker %d would have port %d, which broker %d uses: choose another --port", b.ID, wanted, other)
				}
			}
		}
		return nil
	}
	if port != 0 {
		shift := port - portOf(listeners[0][0].Address)
		return shift, obstacle(shift)
	}
	for shift := 1; shift < portStep; shift++ {
		if obstacle(shift) == nil {
			return shift, nil
		}
	}
	return 0, obstacle(1)
}

// portOwner finds a broker on the host that listens at the port, or advertises it.
func portOwner(brokers []Broker, host string, port int) (id int32, found bool) {
	for _, b := range brokers {
		if dialed(b.Hosts[0]) == dialed(host) && slices.Contains(b.ports(), port) {
			return b.ID, true
		}
	}
	return 0, false
}

func (b Broker) ports() []int {
	ports := []int{portOf(b.RPCAddr), portOf(b.HTTPAddr)}
	listeners, _ := b.listeners() // the callers have checked them
	for _, l := range listeners {
		ports = append(ports, portOf(l.Address), portOf(l.Advertised))
	}
	return slices.DeleteFunc(ports, func(port int) bool { return port == 0 })
}

// setListeners makes the broker's Settings, of which it takes a copy, describe these listeners.
func (b *Broker) setListeners(listeners []configs.Listener) {
	values := map[string][]string{}
	for _, l := range listeners {
		values[listenersKey] = append(values[listenersKey], l.Name+"://"+l.Address)
		if l.Advertised != "" {
			values[advertisedKey] = append(values[advertisedKey], l.Name+"://"+l.Advertised)
		}
		if l.Name != string(l.Protocol) {
			values[protocolsKey] = append(values[protocolsKey], l.Name+":"+string(l.Protocol))
		}
	}
	settings := map[string]string{}
	maps.Copy(settings, b.Settings)
	for _, key := range []string{listenersKey, advertisedKey, protocolsKey} {
		if delete(settings, key); values[key] != nil {
			settings[key] = strings.Join(values[key], ",")
		}
	}
	b.KafkaAddr, b.Advertise, b.Settings = "", "", settings
}

// final returns a Migrating broker as it is at the end: without its listeners that lack TLS, their
// keys, its own authorizer mode, and the opening of the metrics that it needed without a login.
func (b Broker) final() Broker {
	listeners, _ := b.listeners() // the caller has checked them
	b.Migrating = false
	if !planted.FinalKeepsPlaintext {
		b.setListeners(slices.DeleteFunc(slices.Clone(listeners), func(l configs.Listener) bool { return !l.Protocol.TLS() }))
	}
	maps.DeleteFunc(b.Settings, func(key, _ string) bool {
		ofDropped := func(l configs.Listener) bool { return !l.Protocol.TLS() && strings.HasPrefix(key, l.Key("")) }
		isSecuredAtEnd := key == protocol.AuthorizerKey || key == configs.MetricsLoginKey
		return isSecuredAtEnd || key == "inter.broker.listener.name" || slices.ContainsFunc(listeners, ofDropped)
	})
	return b
}

func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address) // "" if it is malformed
	return host
}

// portOf returns 0 for an address without a port.
func portOf(address string) int {
	_, text, _ := net.SplitHostPort(address)
	port, _ := strconv.Atoi(text)
	return port
}
