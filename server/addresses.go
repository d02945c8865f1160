package server

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// cleanAddresses normalizes the addresses: it trims white space and turns "*" into the wildcard
// host. It drops empty entries of Join, as after a trailing comma.
func (c *Config) cleanAddresses() {
	addresses := []*string{&c.KafkaAddr, &c.RPCAddr, &c.HTTPAddr, &c.Advertise, &c.RPCAdvertise, &c.FoundWithout}
	for i := range c.listeners {
		addresses = append(addresses, &c.listeners[i].Address, &c.listeners[i].Advertised)
	}
	for _, address := range addresses {
		*address = strings.TrimSpace(*address)
		if strings.HasPrefix(*address, "*:") {
			*address = (*address)[1:]
		}
	}
	var join []string
	for _, address := range c.Join {
		if address = strings.TrimSpace(address); address != "" {
			join = append(join, address)
		}
	}
	if join == nil && len(c.Join) > 0 {
		join = []string{""} // to be rejected: without a list the broker would bootstrap its own cluster
	}
	c.Join = join
}

// addressFaults reports every address that is malformed.
func (c *Config) addressFaults() (faults []error) {
	check := func(flag, what, text string, listens bool) {
		if err := checkAddress(text, listens); err != nil {
			faults = append(faults, fmt.Errorf("%s %q (%s): %w", what, text, flag, err))
		}
	}
	for _, l := range c.listeners {
		check(listenFlag(l), "Kafka address", l.Address, true)
		if l.Advertised != "" {
			check(c.advertiseFlag(l), "advertised address", l.Advertised, false)
		}
	}
	check("--rpc-addr", "RPC address", c.RPCAddr, true)
	if c.HTTPAddr != noHTTP {
		check("--http-addr", "HTTP address", c.HTTPAddr, true)
	}
	if c.RPCAdvertise != "" {
		check("--rpc-advertise", "advertised RPC address", c.RPCAdvertise, false)
	}
	for i, join := range c.Join {
		check("--join", "address to join", join, false)
		if slices.Contains(c.Join[:i], join) {
			faults = append(faults, fmt.Errorf("address to join %q is given twice: list each broker once in --join", join))
		}
	}
	if c.FoundWithout != "" && !slices.Contains(c.Join, c.FoundWithout) {
		faults = append(faults, fmt.Errorf("the founder to do without, %q, is not among the addresses to join", c.FoundWithout))
	}
	return faults
}

// checkAddress checks the form host:port. Only an address that is listened on may have port 0.
func checkAddress(text string, listens bool) error {
	if scheme, _, isURL := strings.Cut(text, "://"); isURL {
		return fmt.Errorf("want host:port, without %q", scheme+"://")
	}
	if strings.ContainsAny(text, ",; \t\r\n") && strings.Count(text, ":") > 1 {
		return errors.New("want one host:port; only --join takes several, separated by commas")
	}
	host, port, err := net.SplitHostPort(text)
	switch {
	case err != nil && strings.Count(text, ":") > 1 && !strings.Contains(text, "["):
		return errors.New("want host:port, with an IPv6 address in brackets, such as [::1]:9092")
	case text == "":
		return errors.New("want host:port, and it is empty")
	case err != nil && isDigits(text):
		return errors.New("want host:port, and the host is missing")
	case err != nil && (!strings.Contains(text, ":") || strings.HasSuffix(text, "]")), err == nil && port == "" && !listens:
		return errors.New("want host:port, and the port is missing")
	case err != nil:
		return errors.New("want host:port")
	}
	n, err := net.LookupPort("tcp", port)
	if err != nil {
		return fmt.Errorf("%q is no port: want a number up to 65535", port)
	}
	if n == 0 && !listens {
		return errors.New("port 0 cannot be dialled")
	}
	return checkHost(host)
}

// checkHost rejects a host that can never resolve, for which the broker would wait forever.
func checkHost(host string) error {
	if !isName(host) {
		return nil
	}
	if strings.Contains(host, ":") || isDigits(strings.ReplaceAll(host, ".", "")) && strings.Count(host, ".") == 3 {
		return fmt.Errorf("%q is no IP address", host)
	}
	if strings.ContainsAny(host, "${}") {
		return fmt.Errorf("%q is no host name: a variable in it was not expanded", host)
	}
	illegal := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("-_.", r)
	}
	if strings.ContainsFunc(host, illegal) || slices.Contains(strings.Split(strings.TrimSuffix(host, "."), "."), "") {
		return fmt.Errorf("%q is no host name", host)
	}
	return nil
}

func isDigits(text string) bool { return text != "" && strings.Trim(text, "0123456789") == "" }

// hostOf returns the host of host:port.
func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address)
	return host
}

// withHost returns an address with another host, and with its port as a number.
func withHost(address, host string) string {
	_, port, _ := net.SplitHostPort(address)
	if n, err := net.LookupPort("tcp", port); err == nil {
		port = strconv.Itoa(n)
	}
	return net.JoinHostPort(host, port)
}

// isName reports whether a host has to be resolved.
func isName(host string) bool {
	_, err := netip.ParseAddr(host)
	return err != nil && !isWildcard(host)
}

// isWildcard reports whether a host stands for every interface.
func isWildcard(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "" || host == "0" || err == nil && ip.WithZone("").Unmap().IsUnspecified()
}
