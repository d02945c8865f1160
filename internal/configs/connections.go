package configs

import (
	"fmt"
	"math"
	"net/netip"
	"strconv"
	"strings"
)

const (
	// OverridesKey sets connection limits for single addresses.
	OverridesKey    = "max.connections.per.ip.overrides"
	connectionsKey  = "max.connections"
	creationRateKey = "max.connection.creation.rate"
)

// parseOverrides parses a value of OverridesKey into limits by address, spelled like the addresses
// of connections. Unlike Kafka it accepts no host names: each broker parses the value again after
// every configuration change, and must neither wait for DNS nor fail then.
func parseOverrides(value string) (map[string]int, error) {
	limits := map[string]int{}
	for _, item := range SplitList(value) {
		colon := strings.LastIndexByte(item, ':')
		address, err := netip.ParseAddr(strings.Trim(item[:max(colon, 0)], "[] "))
		limit, badLimit := strconv.ParseUint(strings.TrimSpace(item[colon+1:]), 10, 31)
		if err != nil || badLimit != nil {
			return nil, fmt.Errorf("%s: %q: want IP-ADDRESS:NUMBER, such as 10.0.0.7:200", OverridesKey, item)
		}
		limits[address.Unmap().String()] = int(limit)
	}
	return limits, nil
}

// ConnectionLimit returns the key that forbids one more connection from a host, and its value,
// given the number of all connections and of those from the host. The key is "" if none does.
func (s *Broker) ConnectionLimit(host string, all, ofHost int) (key string, limit int) {
	key, limit = "max.connections.per.ip", s.maxPerAddress
	if own, ok := s.addressLimits[host]; ok {
		key, limit = OverridesKey, own
	}
	switch {
	case ofHost >= limit:
		return key, limit
	case all >= s.maxConnections:
		return connectionsKey, s.maxConnections
	}
	return "", 0
}

// ListenerLimits returns the most connections of the listener with that name, the key that says so,
// and how many it may accept in a second. They hold beside the limits of the whole broker.
func (s *Broker) ListenerLimits(name string) (connections int, key string, rate int) {
	l := Listener{Name: name}
	number := func(name string) int {
		for _, values := range []map[string]string{s.perBroker, s.clusterWide, s.static} {
			if value, ok := values[name]; ok {
				key, _ := staticKey(name)
				return int(key.number(key.canonical(value)))
			}
		}
		return math.MaxInt32
	}
	key = l.Key(connectionsKey)
	return number(key), key, number(l.Key(creationRateKey))
}

func checkOverrides(value string) error {
	_, err := parseOverrides(value)
	return err
}

// LimitsConnections reports whether name is one of the keys that ConnectionLimit applies.
func LimitsConnections(name string) bool {
	return strings.HasPrefix(strings.TrimPrefix(name, OwnListener), "max.connections")
}
