package security

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol"
)

// Broker is what the directory of one broker is written from. [Plan] makes it from a host's name.
type Broker struct {
	// ID is the node id. The certificate is valid only for it.
	ID int32
	// Hosts are the names and IP addresses that clients dial. The certificate also gets localhost and
	// its addresses.
	Hosts []string

	// These go into millrace.yaml unless they are empty, and mean what they do in server.Config.
	DataDir, Rack         string
	KafkaAddr, Advertise  string
	RPCAddr, RPCAdvertise string
	HTTPAddr              string
	Join                  []string
	Settings              map[string]string

	// Migrating marks a broker of a running cluster without TLS. Its millrace.yaml rejects no old
	// client or broker, and a second file has its settings for the end of the migration.
	Migrating bool
}

// secureSettings go into the millrace.yaml of every broker, unless Broker.Settings has the key. A
// cluster that is being migrated gets them only in its final file.
var secureSettings = []struct{ key, value, comment string }{
	{protocol.AuthorizerKey, "enforce", "Clients may do only what an ACL allows. With this line, no command can turn that off."},
	{configs.AuditKey, "true", "Logins, denials and administrative changes are recorded in the topic __audit."},
	{configs.MetricsLoginKey, "true", "/metrics names topics and groups, so it needs a user with Describe on the cluster."},
}

// files returns the content of the broker's directory, and its certificate. bootstrap may be nil.
func (b Broker) files(ca *keyPair, bootstrap []byte) (tree, *keyPair, error) {
	if b.ID < 0 {
		return nil, nil, fmt.Errorf("node id %d: want 0 or more", b.ID)
	}
	hosts, err := parseHosts(b.Hosts)
	if err != nil {
		return nil, nil, err
	}
	if _, err := b.listeners(); err != nil {
		return nil, nil, fmt.Errorf("broker %d: %w", b.ID, err)
	}
	own, err := issue(ca, leafYears, brokerTemplate(b.ID, hosts))
	if err != nil {
		return nil, nil, err
	}
	all := tree{
		caFile: {public, ca.certificatePEM}, nodeCertificate: {public, own.certificatePEM}, nodeKey: {secret, own.keyPEM},
		configFile: {public, b.config(configFile, bootstrap != nil)},
	}
	if bootstrap != nil {
		all[bootstrapFile] = file{secret, bootstrap}
	}
	if b.Migrating {
		all[finalFile] = file{public, b.final().config(finalFile, bootstrap != nil)}
	}
	return all, own, nil
}

// listeners returns those that the broker will have, by the broker's own rules.
func (b Broker) listeners() ([]configs.Listener, error) { return b.listenersWith(".") }

// listenersWith returns the listeners that the broker has with a --certs-dir, or with none.
func (b Broker) listenersWith(certsDir string) ([]configs.Listener, error) {
	const standard = "127.0.0.1:9092"
	// Joins and RPCTLS switch off the checks that are not about listeners.
	startup := configs.Startup{NodeID: b.ID, KafkaAddr: cmp.Or(b.KafkaAddr, standard), Advertise: b.Advertise, CertsDir: certsDir, Joins: true, RPCTLS: "optional"}
	merged, err := startup.Merge(b.Settings, configs.Startup{KafkaAddr: standard})
	if err == nil && len(merged.Listeners) == 0 {
		err = fmt.Errorf("%s is malformed: want a list of NAME:PROTOCOL", protocolsKey)
	}
	return merged.Listeners, err
}

// Address is where clients reach the broker's first listener with a protocol, such as "SASL_SSL".
// It is empty if there is none.
func (b Broker) Address(protocol string) string {
	listeners, _ := b.listeners() // a broker that cannot start has no address
	for _, l := range listeners {
		if string(l.Protocol) != protocol {
			continue
		}
		host, port, _ := net.SplitHostPort(cmp.Or(l.Advertised, l.Address))
		if isWildcard(host) && len(b.Hosts) > 0 {
			host = b.Hosts[0]
		} else if isWildcard(host) {
			host = "127.0.0.1"
		}
		return net.JoinHostPort(host, port)
	}
	return ""
}

// addresses are those of the brokers that have a listener with the protocol.
func addresses(brokers []Broker, protocol configs.Protocol) (all []string) {
	for _, b := range brokers {
		if address := b.Address(string(protocol)); address != "" {
			all = append(all, address)
		}
	}
	return all
}

// config returns the content of the broker's --config file with this name.
func (b Broker) config(name string, bootstraps bool) []byte {
	var text strings.Builder
	line := func(key, value string) {
		if value != "" {
			fmt.Fprintf(&text, "%s: %s\n", key, yamlText(value))
		}
	}
	fmt.Fprintf(&text, "# Start this broker with: millrace server --config %s/%s\n", nodeName(b.ID), name)
	text.WriteString("# Each key is a flag of that command. Flags and MILLRACE_* variables override this file.\n")
	fmt.Fprintf(&text, "node-id: %d\n", b.ID)
	line("rack", b.Rack)
	if b.DataDir != "" {
		text.WriteString("\n# A relative path here is relative to the working directory.\n")
		line("data-dir", b.DataDir)
	}
	text.WriteString("\n")
	line("kafka-addr", b.KafkaAddr)
	line("advertise", b.Advertise)
	line("rpc-addr", b.RPCAddr)
	line("rpc-advertise", b.RPCAdvertise)
	line("http-addr", b.HTTPAddr)
	if len(b.Join) > 0 {
		fmt.Fprintf(&text, "join: %s\n", yamlList(b.Join))
	}
	text.WriteString("\n# The certificates for all ports, relative to this file.\ncerts-dir: .\n")
	if bootstraps {
		text.WriteString("# The first superuser. The cluster applies the same content only once.\n")
		line("bootstrap-user-file", bootstrapFile)
	}
	if b.Migrating {
		text.WriteString("# Brokers and probes without TLS keep working. " + finalFile + " ends that.\n")
		text.WriteString("rpc-tls: optional\nhttp-tls: false\n")
	}
	text.WriteString("\nbroker-config:\n")
	settings := maps.Clone(b.Settings)
	for _, s := range secureSettings {
		if !b.Migrating {
			fmt.Fprintf(&text, "  # %s\n", s.comment)
			line("  "+s.key, cmp.Or(settings[s.key], s.value))
			delete(settings, s.key)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		fmt.Fprintf(&text, "  %s: %s\n", yamlText(key), yamlText(settings[key]))
	}
	return []byte(text.String())
}

// yamlText returns a string as a scalar on one line, in quotes only where YAML needs them.
func yamlText(value string) string {
	return encodeYAML(scalar(value))
}

func yamlList(values []string) string {
	list := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
	for _, value := range values {
		list.Content = append(list.Content, scalar(value))
	}
	return encodeYAML(list)
}

func scalar(value string) *yaml.Node {
	node := &yaml.Node{Kind: yaml.ScalarNode, Value: value}
	if strings.ContainsAny(value, "\r\n") || node.ShortTag() == "!!null" {
		node.Style = yaml.DoubleQuotedStyle
	}
	return node
}

func encodeYAML(node *yaml.Node) string {
	text, _ := yaml.Marshal(node) // strings can always be encoded
	return strings.TrimSuffix(string(text), "\n")
}
