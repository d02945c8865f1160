package configs

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/replication/metadata"
)

// merged checks and merges settings, separated by blanks, as a starting broker does.
func merged(flags Startup, settings string) (Startup, *Broker, error) {
	static := map[string]string{}
	for pair := range strings.FieldsSeq(settings) {
		key, value, _ := strings.Cut(pair, "=")
		static[key] = value
	}
	startup, err := flags.Merge(static, Startup{KafkaAddr: "127.0.0.1:9092"})
	broker, brokerErr := NewBroker(static)
	return startup, broker, errors.Join(err, brokerErr)
}

const (
	mapIs      = " listener.security.protocol.map="
	controller = " controller.listener.names=CONTROLLER "
)

func TestListeners(t *testing.T) {
	for _, row := range []struct {
		flags          Startup
		settings, want string
	}{
		{Startup{}, "", "PLAINTEXT PLAINTEXT 127.0.0.1:9092"},
		{Startup{KafkaAddr: ":1", Advertise: "h:2"}, "", "PLAINTEXT PLAINTEXT :1 h:2"},
		{Startup{KafkaAddr: ":1", CertsDir: "c"}, "advertised.listeners=SASL_SSL://h:2", "SASL_SSL SASL_SSL :1 h:2"},
		{Startup{KafkaAddr: ":1"}, "advertised.listeners=OUT://h:2", "OUT PLAINTEXT :1 h:2"},
		{Startup{KafkaAddr: ":1", Advertise: "h:2"}, "listeners=PLAINTEXT://:1", "PLAINTEXT PLAINTEXT :1 h:2"},
		{Startup{}, "listeners=in://:1,Out://[::1]:2, advertised.listeners=OUT://h:3", "IN PLAINTEXT :1; OUT PLAINTEXT [::1]:2 h:3"},
		{Startup{CertsDir: "c"}, "listeners=SASL_SSL://:1,A://:2,PLAINTEXT://:3" + mapIs + "a:plaintext", "PLAINTEXT PLAINTEXT :3; SASL_SSL SASL_SSL :1; A PLAINTEXT :2"},
		{Startup{CertsDir: "c"}, "listeners=SSL://:1,A://:2" + mapIs + "A:PLAINTEXT", "A PLAINTEXT :2; SSL SSL :1"},
		{Startup{}, "listeners=A://:1" + mapIs + "PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_SSL:SASL_SSL", "A PLAINTEXT :1"},
		{Startup{Joins: true, RPCTLS: "off"}, "listeners=PLAINTEXT://:1,CONTROLLER://:2" + controller + mapIs + "CONTROLLER:SSL", "PLAINTEXT PLAINTEXT :1"},
		// As in Compose files for Kafka.
		{Startup{}, "listeners=CONTROLLER://:29093,PLAINTEXT_HOST://0.0.0.0:9092,PLAINTEXT://:19092 inter.broker.listener.name=PLAINTEXT" + controller +
			"advertised.listeners=PLAINTEXT_HOST://localhost:9092,PLAINTEXT://broker:19092 process.roles=broker,controller controller.quorum.voters=1@broker:29093" +
			mapIs + "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT",
			"PLAINTEXT PLAINTEXT :19092 broker:19092; PLAINTEXT_HOST PLAINTEXT 0.0.0.0:9092 localhost:9092"},
	} {
		startup, _, err := merged(row.flags, row.settings)
		var got []string
		for _, l := range startup.Listeners {
			got = append(got, strings.TrimSpace(fmt.Sprintln(l.Name, l.Protocol, l.Address, l.Advertised)))
		}
		if err != nil || strings.Join(got, "; ") != row.want {
			t.Errorf("%s: %q, %v; want %s", row.settings, got, err, row.want)
		}
	}
}

func TestMistakesInListeners(t *testing.T) {
	const two = "listeners=IN://:1,OUT://:2 "
	var many []string
	for i := range maxListeners + 1 {
		many = append(many, fmt.Sprintf("L%d://:%[1]d", i))
	}
	for _, row := range []struct {
		flags          Startup
		settings, want string
	}{
		{Startup{}, "listeners=:9092", "want NAME://host:port"},
		{Startup{}, "listeners=A://host", "want NAME://host:port"},
		{Startup{}, "listeners=A://:1;B://:2", "with commas"},
		{Startup{}, `listeners="A://:1"`, "without quotes"},
		{Startup{}, "listeners=A.B://:1", "letters, digits"},
		{Startup{}, "listeners=A://:1,a://:2", "A is given twice"},
		{Startup{}, "listeners=" + strings.Join(many, ","), "at most 16"},
		{Startup{}, "listeners=PLAINTEXT://:1,CONTROLLER://:2", "remove it, or set controller.listener.names=CONTROLLER"},
		{Startup{KafkaAddr: ":1"}, two, "but --kafka-addr is"},
		{Startup{Advertise: "h:1"}, two, "--advertise is for a broker with one listener"},
		{Startup{Advertise: "h:1"}, "advertised.listeners=PLAINTEXT://h:2", "but --advertise is"},
		{Startup{}, two + "advertised.listeners=OTU://h:2", "names OTU, but the broker's listeners are IN, OUT"},
		{Startup{}, "advertised.listeners=IN://h:1,OUT://h:2", "add listeners=IN://:1,OUT://:2"},
		{Startup{}, "advertised.listeners=SSL://h:1", "add listeners=SSL://:1"},
		{Startup{CertsDir: "c"}, "advertised.listeners=PLAINTEXT://h:1", "only the SASL_SSL listener"},
		{Startup{}, mapIs + "PLAINTEXT:SSL", "the listener of --kafka-addr is PLAINTEXT"},
		{Startup{}, two + mapIs + "IN:TLS", "the protocols are PLAINTEXT, SSL"},
		{Startup{}, two + mapIs + "IN:SSL,IN:PLAINTEXT", "both SSL and PLAINTEXT"},
		// A listener must not fall back to plaintext where the operator expects more.
		{Startup{CertsDir: "c"}, two, "because of --certs-dir"},
		{Startup{BootstrapsUser: true}, two, "because of --bootstrap-user-file"},
		{Startup{}, two + mapIs + "IN:PLAINTEXT,OTU:SASL_SSL", "OUT is not in listener.security.protocol.map"},
		{Startup{}, "listeners=TLS://:1", "because of the name TLS"},
		{Startup{}, "listeners=SSL://:1,A://:2" + mapIs + "SSL:SSL", "because of the listener SSL"},
		{Startup{}, two + "ssl.keystore.location=k", "because of ssl.keystore.location"},
		{Startup{}, two + "millrace.authorizer=enforce", "because of millrace.authorizer"},
		{Startup{Joins: true}, controller + mapIs + "CONTROLLER:SSL", "give --certs-dir"},
		{Startup{Joins: true}, "listeners=SASL_PLAINTEXT://:1 inter.broker.listener.name=SASL_PLAINTEXT", "--rpc-tls=off"},
		{Startup{}, two + "listener.name.otu.max.connections=5", "is for no listener"},
		{Startup{}, two + "listener.name.OUT.max.connections=5", "lower case: listener.name.out.max.connections"},
		{Startup{}, two + "listener.name.out.max.connections=many", "listener.name.out.max.connections=\"many\": want a whole number"},
		{Startup{}, two + "listener.name.out.max.conections=5", `did you mean "listener.name.out.max.connections"`},
		{Startup{}, two + "listener.name.out.num.partitions=5", "set num.partitions for the whole broker"},
		{Startup{}, "listener.name.plaintext.ssl.client.auth=required", "the protocol of PLAINTEXT is PLAINTEXT"},
	} {
		if _, _, err := merged(row.flags, row.settings); !strings.Contains(fmt.Sprint(err), row.want) {
			t.Errorf("%s: %v; want %s", row.settings, err, row.want)
		}
	}
}

func TestSettingsOfListeners(t *testing.T) {
	startup, broker, err := merged(Startup{CertsDir: "c"}, "listeners=SSL://:1,SASL_SSL://:2 ssl.client.auth=requested max.connections=9 "+
		"listener.name.ssl.ssl.client.auth=required listener.name.ssl.ssl.keystore.location=own.pem listener.name.ssl.max.connections=05")
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct {
		listener   int
		key, value string
		own        bool
	}{
		{0, "ssl.client.auth", "required", true}, {1, "ssl.client.auth", "requested", false},
		{0, KeystoreKey, "own.pem", true}, {1, KeystoreKey, filepath.Join("c", "node.crt"), false},
		{0, PrivateKeyKey, "", false}, {1, PrivateKeyKey, filepath.Join("c", "node.key"), false},
		{0, TruststoreKey, filepath.Join("c", "ca.crt"), false}, {0, creationRateKey, "1000", false},
	} {
		if value, own := startup.Listeners[row.listener].Setting(row.key); value != row.value || own != row.own {
			t.Errorf("%+v: %q, %v", row, value, own)
		}
	}
	if connections, key, _ := broker.ListenerLimits("SSL"); connections != 5 || key != "listener.name.ssl.max.connections" {
		t.Errorf("%s is %d", key, connections)
	}
}

func TestListenersAreDescribed(t *testing.T) {
	for _, row := range []struct {
		flags               Startup
		settings, key, want string
	}{
		{Startup{}, "", listenersKey, "PLAINTEXT://127.0.0.1:9092"},
		{Startup{CertsDir: "c", Advertise: "h:1"}, "", advertisedKey, "SASL_SSL://h:1"},
		{Startup{CertsDir: "c"}, "", KeystoreKey, filepath.Join("c", "node.crt")},
		{Startup{}, "listeners=A://:1,B://:2", protocolMapKey, "A:PLAINTEXT,B:PLAINTEXT"},
		{Startup{}, "listeners=A://:1 listener.name.a.max.connections=05", "listener.name.a.max.connections", "5"},
	} {
		startup, broker, err := merged(row.flags, row.settings)
		if err != nil {
			t.Fatal(err)
		}
		got := "nothing"
		for _, d := range broker.Describe(metadata.NewState().View(), 1, startup) {
			if d.Name == row.key && d.Value != nil && d.ReadOnly {
				got = *d.Value
			}
		}
		if got != row.want {
			t.Errorf("%s is described as %s, want %s", row.key, got, row.want)
		}
	}
}

// Whatever is accepted has distinct listeners, and one is plaintext only if the map or its name says
// so, since this broker has certificates.
func FuzzListeners(f *testing.F) {
	f.Add("IN://:1,OUT://[::1]:2", "OUT://h:2", "IN:SSL,OUT:PLAINTEXT", "listener.name.in.max.connections")
	f.Add("a://:1,,://,CONTROLLER://:", "a://", ":,a", "listener.name.")
	f.Add("", "SASL_SSL://h:1", "", "listener.name.sasl_ssl.plain.sasl.jaas.config")
	f.Fuzz(func(t *testing.T, listeners, advertised, protocols, key string) {
		static := map[string]string{key: "1", listenersKey: listeners, advertisedKey: advertised, protocolMapKey: protocols}
		startup, err := Startup{CertsDir: "c"}.Merge(static, Startup{KafkaAddr: ":1"})
		if _, brokerErr := NewBroker(static); err != nil || brokerErr != nil {
			return
		}
		seen := map[string]bool{}
		for _, l := range startup.Listeners {
			asked := l.Name == string(Plaintext) || strings.Contains(strings.ToUpper(protocols), l.Name)
			if seen[l.Name] || !l.Protocol.valid() || l.Protocol == Plaintext && !asked {
				t.Errorf("accepted %+v", startup.Listeners)
			}
			seen[l.Name] = true
		}
		if len(seen) == 0 {
			t.Error("there is no listener")
		}
	})
}
