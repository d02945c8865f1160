package configs

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// startupKeys are Kafka's keys for a broker's identity, data directory and addresses. See Startup.
var startupKeys = []configKey{
	{name: "advertised.listeners", kind: typeList, fixed: true, nullable: true, doc: "Where clients reach this broker, as --advertise: PLAINTEXT://host:port."},
	{name: "broker.id", kind: typeInt, fixed: true, low: anyNumber, doc: "As node.id, for older tools."},
	{name: "broker.rack", kind: typeString, fixed: true, nullable: true, doc: "The rack of this broker, its failure domain, as --rack."},
	{name: "controller.listener.names", kind: typeList, nullable: true, doc: "Entries of listeners and advertised.listeners that are left out, since brokers reach each other at --rpc-addr."},
	{name: "controller.quorum.bootstrap.servers", kind: typeList, doc: quorumDoc},
	{name: "controller.quorum.voters", kind: typeList, doc: quorumDoc},
	{name: "inter.broker.listener.name", kind: typeString, nullable: true, doc: "An entry of listeners and advertised.listeners that is left out if there is another one for clients."},
	{name: "listener.security.protocol.map", kind: typeString, value: "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT",
		validate: checkProtocolMap, dynamic: true, doc: "The security protocols of listeners, by name. Every listener in use must have PLAINTEXT."},
	{name: "listeners", kind: typeList, fixed: true, nullable: true, doc: "Where this broker listens for clients, as --kafka-addr: PLAINTEXT://host:port. There is one such listener."},
	{name: "log.dir", kind: typeList, fixed: true, nullable: true, doc: "As log.dirs, unless that is set."},
	{name: "log.dirs", kind: typeList, fixed: true, nullable: true, doc: "The data folder, as --data-dir. There is one."},
	{name: "node.id", kind: typeInt, fixed: true, doc: "The id of this broker, as --node-id."},
	{name: "process.roles", kind: typeList, value: "broker,controller", oneOf: []string{"broker", "controller"},
		doc: "Every node is a broker and can be a controller. The list must have broker; without controller it needs --join."},
}

const quorumDoc = noEffect + "--join names the brokers of a cluster, and must be given if this key names more than one."

// plaintext is the only security protocol, and the usual name of a listener that has it.
const plaintext = "PLAINTEXT"

// Startup holds what a broker can be given both by a flag and by one of Kafka's keys.
type Startup struct {
	NodeID                              int32
	DataDir, KafkaAddr, Advertise, Rack string
	Joins                               bool // the broker was given --join
}

// Merge returns c with the values that the static configs give. A field that differs from its value
// in defaults must agree with its key.
func (c Startup) Merge(static map[string]string, defaults Startup) (Startup, error) {
	get := func(name string) string { return trimValue(static[name]) }
	var faults []error
	fill := func(field *string, standard, flag, key, value string, err error) {
		switch {
		case err != nil:
			faults = append(faults, fmt.Errorf("%s: %w", key, err))
		case value == "":
		case *field != "" && *field != standard && *field != value:
			faults = append(faults, fmt.Errorf("%s gives %q, but %s is %q; leave one of them out", key, value, flag, *field))
		default:
			*field = value
		}
	}
	dirs := "log.dirs"
	if get(dirs) == "" {
		dirs = "log.dir"
	}
	dir, err := oneDir(get(dirs))
	fill(&c.DataDir, defaults.DataDir, "--data-dir", dirs, dir, err)
	address, err := clientListener(get("listeners"), get)
	fill(&c.KafkaAddr, defaults.KafkaAddr, "--kafka-addr", "listeners", address, err)
	address, err = clientListener(get("advertised.listeners"), get)
	fill(&c.Advertise, "", "--advertise", "advertised.listeners", address, err)
	fill(&c.Rack, "", "--rack", "broker.rack", get("broker.rack"), nil)

	chosen, by := c.NodeID > 1, "--node-id"
	for _, key := range []string{"node.id", "broker.id"} {
		id, err := strconv.ParseInt(get(key), 10, 32)
		if err != nil || id < 0 {
			continue // not set, or NewBroker reports it
		}
		if chosen && c.NodeID != int32(id) {
			faults = append(faults, fmt.Errorf("%s is %d, but %s is %d; leave one of them out", key, id, by, c.NodeID))
		}
		c.NodeID, chosen, by = int32(id), true, key
	}
	return c, errors.Join(append(faults, checkRoles(get, c.Joins))...)
}

// value returns the value of a fixed key.
func (c Startup) value(name string) string {
	switch name {
	case "node.id", "broker.id":
		return strconv.Itoa(int(c.NodeID))
	case "broker.rack":
		return c.Rack
	case "log.dirs", "log.dir":
		return c.DataDir
	case "listeners":
		return "PLAINTEXT://" + c.KafkaAddr
	case "advertised.listeners":
		return "PLAINTEXT://" + c.Advertise
	}
	return ""
}

// oneDir reads a value of log.dirs.
func oneDir(value string) (string, error) {
	dirs := slices.Compact(SplitList(value))
	if len(dirs) > 1 {
		return "", fmt.Errorf("%d folders, but a broker has one; join the disks into one volume, or run a broker for each", len(dirs))
	}
	return strings.Join(dirs, ""), nil
}

// checkRoles rejects the keys of a member of a cluster if the broker would run alone.
func checkRoles(get func(name string) string, joins bool) error {
	const join = "give the RPC addresses of all brokers with --join"
	roles := SplitList(get("process.roles"))
	if len(roles) > 0 && !slices.Contains(roles, "broker") {
		return errors.New("process.roles has no broker, but every node of Millrace stores partitions; leave it out")
	}
	if joins {
		return nil
	}
	if len(roles) > 0 && !slices.Contains(roles, "controller") {
		return errors.New("process.roles has no controller, but this broker would be a cluster of its own; " + join)
	}
	for _, key := range []string{"controller.quorum.voters", "controller.quorum.bootstrap.servers"} {
		if n := len(SplitList(get(key))); n > 1 {
			return fmt.Errorf("%s names %d nodes, but this broker would be a cluster of its own; %s", key, n, join)
		}
	}
	return nil
}

// clientListener finds the address for clients in a list of NAME://host:port; empty if it has none.
func clientListener(list string, get func(name string) string) (string, error) {
	protocols := protocolMap(get("listener.security.protocol.map"))
	controllers := SplitList(strings.ToUpper(get("controller.listener.names")))
	addresses := map[string]string{}
	for _, item := range SplitList(list) {
		name, address, ok := strings.Cut(item, "://")
		if _, _, err := net.SplitHostPort(address); !ok || err != nil {
			return "", fmt.Errorf("%.80q: want NAME://host:port, such as PLAINTEXT://:9092", item)
		}
		name = strings.ToUpper(name)
		controller := slices.Contains(controllers, name)
		protocol, mapped := protocols[name]
		if !mapped && (name == "SSL" || strings.HasPrefix(name, "SASL_")) {
			protocol, mapped = name, true
		}
		switch {
		case mapped && protocol != plaintext:
			return "", fmt.Errorf("%.80s has the protocol %.80s, but %s; use PLAINTEXT", name, protocol, lacksSecurity)
		case !mapped && !controller && name != plaintext:
			return "", fmt.Errorf("%.80s is not in listener.security.protocol.map or controller.listener.names", name)
		case !controller:
			addresses[name] = address
		}
	}
	if len(addresses) > 1 {
		delete(addresses, strings.ToUpper(get("inter.broker.listener.name")))
	}
	names := sortedKeys(addresses)
	switch len(names) {
	case 0:
		return "", nil
	case 1:
		return addresses[names[0]], nil
	}
	return "", fmt.Errorf("%s are all for clients, but a broker has one such listener; keep one", strings.Join(names, ", "))
}

// protocolMap reads a value of listener.security.protocol.map.
func protocolMap(value string) map[string]string {
	protocols := map[string]string{}
	for _, item := range SplitList(strings.ToUpper(value)) {
		name, protocol, _ := strings.Cut(item, ":")
		protocols[trimValue(name)] = trimValue(protocol)
	}
	return protocols
}

// checkProtocolMap accepts entries for secured listeners, which Kafka's sample configuration has
// and does not use.
func checkProtocolMap(value string) error {
	protocols := protocolMap(value)
	for _, name := range sortedKeys(protocols) {
		switch protocol := protocols[name]; {
		case !slices.Contains([]string{plaintext, "SSL", "SASL_PLAINTEXT", "SASL_SSL"}, protocol):
			return fmt.Errorf("listener.security.protocol.map: %.80q: want NAME:PROTOCOL, such as INTERNAL:PLAINTEXT", name)
		case name == plaintext && protocol != plaintext:
			return fmt.Errorf("listener.security.protocol.map gives PLAINTEXT the protocol %s, but %s", protocol, lacksSecurity)
		}
	}
	return nil
}
