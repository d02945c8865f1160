package configs

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// startupKeys are Kafka's keys for a broker's identity, data directory and addresses. See Startup.
var startupKeys = []configKey{
	{name: "advertised.listeners", kind: typeList, fixed: true, nullable: true, doc: "Where clients reach this broker, for each listener: NAME://host:port,... --advertise is the short form."},
	{name: "broker.id", kind: typeInt, fixed: true, low: anyNumber, doc: "As node.id, for older tools."},
	{name: "broker.rack", kind: typeString, fixed: true, nullable: true, doc: "The rack of this broker, its failure domain, as --rack."},
	{name: "controller.listener.names", kind: typeList, nullable: true, doc: "Entries of listeners and advertised.listeners that are left out, since brokers reach each other at --rpc-addr."},
	{name: "controller.quorum.bootstrap.servers", kind: typeList, doc: quorumDoc},
	{name: "controller.quorum.voters", kind: typeList, doc: quorumDoc},
	{name: "inter.broker.listener.name", kind: typeString, nullable: true, doc: "Accepted for files made for Kafka. Brokers reach each other at --rpc-addr, and this listener serves clients like any other."},
	{name: "listener.security.protocol.map", kind: typeString, value: "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT",
		validate: checkProtocolMap, doc: "The security protocols of listeners, by name. A listener that it leaves out is PLAINTEXT if nothing about security is configured."},
	{name: "listeners", kind: typeList, fixed: true, nullable: true, doc: "Where this broker listens for clients: NAME://host:port,... --kafka-addr is the short form for one listener."},
	{name: "log.dir", kind: typeList, fixed: true, nullable: true, doc: "As log.dirs, unless that is set."},
	{name: "log.dirs", kind: typeList, fixed: true, nullable: true, doc: "The data folder, as --data-dir. There is one."},
	{name: "node.id", kind: typeInt, fixed: true, doc: "The id of this broker, as --node-id."},
	{name: "process.roles", kind: typeList, value: "broker,controller", oneOf: []string{"broker", "controller"},
		doc: "Every node is a broker and can be a controller. The list must have broker; without controller it needs --join."},
}

const quorumDoc = noEffect + "--join names the brokers of a cluster, and must be given if this key names more than one."

// Startup holds what a broker can be given both by a flag and by one of Kafka's keys, and the flags
// on which the meaning of those keys depends.
type Startup struct {
	NodeID                              int32
	DataDir, KafkaAddr, Advertise, Rack string
	CertsDir, RPCTLS                    string
	Joins                               bool // the broker was given --join
	BootstrapsUser                      bool // the broker was given --bootstrap-user-file
	// Listeners are those for clients, the main one first. Merge makes them of KafkaAddr, Advertise
	// and the keys.
	Listeners []Listener

	static map[string]string
}

// Setting is [Listener.Setting] for the whole broker. c must come from Merge.
func (c Startup) Setting(key string) (value string, set bool) {
	l := c.listener("", "", "")
	value, _ = l.Setting(key)
	return value, l.IsSet(key)
}

func (c Startup) get(name string) string { return trimValue(c.static[name]) }

// Merge returns c with the values that the static configs give. A field that differs from its value
// in defaults must agree with its key.
func (c Startup) Merge(static map[string]string, defaults Startup) (Startup, error) {
	c.static = maps.Clone(static)
	get := c.get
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
	c.Listeners, err = c.planListeners(defaults.KafkaAddr)
	faults = append(faults, err)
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

// value returns the value in force of a key that is not set, if the flags or other keys decide it.
func (c Startup) value(name string) string {
	switch name {
	case "node.id", "broker.id":
		return strconv.Itoa(int(c.NodeID))
	case "broker.rack":
		return c.Rack
	case "log.dirs", "log.dir":
		return c.DataDir
	case listenersKey, advertisedKey:
		var entries []string
		for _, l := range c.Listeners {
			address := l.Address
			if name == advertisedKey {
				address = l.Advertised
			}
			if address != "" {
				entries = append(entries, l.Name+"://"+address)
			}
		}
		return strings.Join(entries, ",")
	case protocolMapKey:
		var entries []string
		for _, l := range c.Listeners {
			entries = append(entries, l.Name+":"+string(l.Protocol))
		}
		if slices.ContainsFunc(c.Listeners, func(l Listener) bool { return l.Name != string(l.Protocol) }) {
			return strings.Join(entries, ",")
		}
	}
	if _, ofCertsDir := certsDirFiles[name]; ofCertsDir {
		file, _ := c.Setting(name)
		return file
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
