package security

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

const (
	defaultPort = 9092
	// portStep is the distance between the ports of two brokers on one host.
	portStep = 1000
	// httpOffset and rpcOffset lead from the port of clients to the others: 9092, 9644 and 33145.
	httpOffset, rpcOffset = 9644 - defaultPort, 33145 - defaultPort
	lastPort              = 65535
	maxBrokers            = 50
)

// Layout is what [Plan] needs besides the hosts. The zero value is valid.
type Layout struct {
	// Port is where clients connect; default 9092. HTTP and RPC keep their usual distance to it, and
	// each further broker on the same host adds 1000 to all three.
	Port int
	// DataDir is the data directory. Brokers that share a host append "-ID" to it. Default
	// ./millrace-data-ID.
	DataDir string
	// ExtraHosts go into the certificate of every broker, such as the name of a load balancer.
	ExtraHosts []string
	// ClientCertificates adds a listener at the next port, for clients that show a certificate in
	// place of a password.
	ClientCertificates bool
}

// Plan returns a broker for each host, with the ids 1, 2 and so on. A host is a name or an IP
// address, and may be repeated. Brokers on a loopback address listen only there, and others on all
// interfaces.
func Plan(hosts []string, layout Layout) ([]Broker, error) {
	hosts, err := parseHosts(hosts)
	if err != nil {
		return nil, err
	}
	if len(hosts) == 0 || len(hosts) > maxBrokers {
		return nil, fmt.Errorf("%d hosts: want 1 to %d", len(hosts), maxBrokers)
	}
	var brokers []Broker
	var join []string
	for i, host := range hosts {
		if isLoopback(host) != isLoopback(hosts[0]) {
			return nil, mixedHosts(host, hosts[0])
		}
		same := func(hosts []string) int {
			return len(slices.DeleteFunc(slices.Clone(hosts), func(other string) bool { return dialed(other) != dialed(host) }))
		}
		b, err := layout.broker(int32(i+1), host, same(hosts[:i]), same(hosts) > 1)
		if err != nil {
			return nil, err
		}
		brokers, join = append(brokers, b), append(join, cmp.Or(b.RPCAdvertise, b.RPCAddr))
	}
	for i := 0; i < len(brokers) && len(brokers) > 1; i++ {
		brokers[i].Join = join
	}
	return brokers, nil
}

func mixedHosts(a, b string) error {
	if isLoopback(b) {
		a, b = b, a
	}
	return fmt.Errorf("the broker on %s could not reach the one on %s: use a name or an address of that machine that others can dial", b, a)
}

// broker lays out one broker, before which so many are on the same host.
func (l Layout) broker(id int32, host string, before int, shared bool) (Broker, error) {
	first := cmp.Or(l.Port, defaultPort)
	port := first + before*portStep
	if first < 1 || port > lastPort-rpcOffset {
		return Broker{}, fmt.Errorf("broker %d would serve clients at port %d: want 1 to %d, since its RPC port is %d higher", id, port, lastPort-rpcOffset, rpcOffset)
	}
	extra, err := parseHosts(l.ExtraHosts)
	if err != nil {
		return Broker{}, err
	}
	bound := boundFor(host)
	b := Broker{
		ID: id, Hosts: append([]string{host}, extra...), DataDir: l.DataDir,
		KafkaAddr: address(bound, port), RPCAddr: address(bound, port+rpcOffset), HTTPAddr: address(bound, port+httpOffset),
	}
	if !isLoopback(host) {
		b.Advertise, b.RPCAdvertise = address(host, port), address(host, port+rpcOffset)
	}
	if shared || l.DataDir == "" {
		b.DataDir = fmt.Sprintf("%s-%d", strings.TrimRight(cmp.Or(l.DataDir, "./millrace-data"), `/\`), id)
	}
	if l.ClientCertificates {
		b.Settings, b.KafkaAddr, b.Advertise = b.certificateSettings(), "", ""
	}
	return b, nil
}

// boundFor returns where a broker on a host listens. All interfaces serve also where the host's
// address is not one of them, as in a container or behind NAT.
func boundFor(host string) string {
	switch {
	case isLoopback(host):
		return dialed(host)
	case strings.Contains(host, ":"):
		return "::"
	}
	return "0.0.0.0"
}

func address(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

// dialed returns the host that is given to clients. They may resolve localhost to the address of
// the other IP version, where no broker listens.
func dialed(host string) string {
	if host == "localhost" {
		return "127.0.0.1"
	}
	return host
}

func isLoopback(host string) bool { return net.ParseIP(dialed(host)).IsLoopback() }

func isWildcard(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }

// parseHosts returns hosts as certificates spell them. An element may be a list with commas.
func parseHosts(texts []string) (hosts []string, err error) {
	for _, list := range texts {
		for text := range strings.SplitSeq(strings.TrimSuffix(list, ","), ",") {
			host, err := parseNamedHost(text)
			if err != nil {
				return nil, err
			}
			hosts = append(hosts, host)
		}
	}
	return hosts, nil
}

// parseNamedHost is parseHost with an error that names the host.
func parseNamedHost(text string) (string, error) {
	host, err := parseHost(strings.TrimSpace(text))
	if err != nil {
		return "", fmt.Errorf("host %.260q: %w", text, err)
	}
	return host, nil
}

// label is one part of a host's name. Compose allows underscores.
var label = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?$`) })

func parseHost(text string) (string, error) {
	bare := text
	if strings.HasPrefix(text, "[") && strings.HasSuffix(text, "]") {
		bare = text[1 : len(text)-1]
	}
	if ip, err := netip.ParseAddr(bare); err == nil {
		switch ip = ip.Unmap(); {
		case ip.IsUnspecified(), ip.IsMulticast():
			return "", errors.New("nobody can connect to it: give the name or address that clients dial")
		case ip.Zone() != "":
			return "", errors.New("a certificate cannot hold the zone of an address: give a name")
		}
		return ip.String(), nil
	}
	name := strings.ToLower(strings.TrimSuffix(text, "."))
	labels := strings.Split(name, ".")
	_, _, portErr := net.SplitHostPort(text)
	switch {
	case text == "":
		return "", errors.New("it is empty: give a name or an IP address")
	case strings.Contains(text, "://"), strings.Contains(text, "@"):
		return "", errors.New("give the name or IP address alone")
	case portErr == nil:
		return "", errors.New("leave the port out: --port sets it")
	case strings.ContainsAny(text, `/\`):
		return "", errors.New("it looks like a path: the directory comes first, then the hosts")
	case strings.Trim(text, "0123456789") == "":
		return "", errors.New("it is a number: give a host for each broker, such as localhost localhost localhost")
	case strings.Trim(labels[len(labels)-1], "0123456789") == "" && labels[len(labels)-1] != "":
		return "", errors.New("it is no valid IP address")
	case len(name) > 253 || slices.ContainsFunc(labels, func(l string) bool { return !label().MatchString(l) }):
		return "", errors.New("want an IP address, or a name of ASCII letters, digits, hyphens and dots")
	}
	return name, nil
}
