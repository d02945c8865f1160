package server

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
)

const (
	overridesKey    = "max.connections.per.ip.overrides"
	creationRateKey = "max.connection.creation.rate"
)

// parseOverrides reads a value of overridesKey into limits by address, spelled as those of
// connections are. Unlike Kafka it takes no host names: each broker reads the value again
// whenever a configuration changes, and must neither wait for a name server nor fail then.
func parseOverrides(value string) (map[string]int, error) {
	limits := map[string]int{}
	for _, item := range splitList(value) {
		colon := strings.LastIndexByte(item, ':')
		address, err := netip.ParseAddr(strings.Trim(item[:max(colon, 0)], "[] "))
		limit, badLimit := strconv.ParseUint(strings.TrimSpace(item[colon+1:]), 10, 31)
		if err != nil || badLimit != nil {
			return nil, fmt.Errorf("%s: %q: want IP-ADDRESS:NUMBER, such as 10.0.0.7:200", overridesKey, item)
		}
		limits[address.Unmap().String()] = int(limit)
	}
	return limits, nil
}

// connectionLimit names the key that forbids one more connection from a host, and its value, where
// there are so many of all and of that host; "" if none does.
func (s *brokerSettings) connectionLimit(host string, all, ofHost int) (key string, limit int) {
	key, limit = "max.connections.per.ip", s.maxPerAddress
	if own, ok := s.addressLimits[host]; ok {
		key, limit = overridesKey, own
	}
	switch {
	case ofHost >= limit:
		return key, limit
	case all >= s.maxConnections:
		return "max.connections", s.maxConnections
	}
	return "", 0
}

// limitHTTP is a http.Server.ConnState that keeps at most limit connections. The one that
// has done nothing for longest makes room: a probe that was refused would get the broker restarted.
func limitHTTP(limit int) func(net.Conn, http.ConnState) {
	var mu sync.Mutex
	var open []net.Conn // the last did something last
	return func(c net.Conn, state http.ConnState) {
		mu.Lock()
		defer mu.Unlock()
		if i := slices.Index(open, c); i >= 0 {
			open = slices.Delete(open, i, i+1)
		} else if state != http.StateNew {
			return // it has made room
		}
		if state != http.StateClosed && state != http.StateHijacked {
			open = append(open, c)
		}
		if len(open) > limit {
			open[0].Close()
			open = slices.Delete(open, 0, 1)
		}
	}
}
