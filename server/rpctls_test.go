package server

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/auth/certs"
	"github.com/millrace/millrace/server/internal/auth/certs/certstest"
)

// rpcCluster is three brokers in a bubble, whose clients use plaintext.
type rpcCluster struct {
	*testing.T
	ca      *certstest.CA
	configs []Config
	brokers [3]*Broker
}

func newRPCCluster(t *testing.T) *rpcCluster {
	c := &rpcCluster{T: t, ca: certstest.NewCA(t, "CA"), configs: virtualFounders(t)}
	for i := range c.configs {
		config := &c.configs[i]
		config.Settings = map[string]string{"listeners": "PLAINTEXT://" + config.KafkaAddr, "auto.leader.rebalance.enable": "false"}
		config.KafkaAddr = ""
	}
	return c
}

// certify gives broker i+1 a certificate from a CA, in the directory that it may have already.
func (c *rpcCluster) certify(i int, ca *certstest.CA, uris ...string) *certstest.Issued {
	if c.configs[i].CertsDir == "" {
		c.configs[i].CertsDir = c.TempDir()
	}
	issued := ca.Issue(certstest.Spec{Name: "node", Hosts: []string{fmt.Sprint("host", i+1)}, URIs: uris})
	issued.Write(c.configs[i].CertsDir)
	return issued
}

func brokerURI(i int) string { return fmt.Sprint("millrace://broker/", i+1) }

func (c *rpcCluster) open(indexes ...int) {
	c.Helper()
	for _, i := range indexes {
		c.brokers[i] = openOnly(c.T, c.configs[i])
	}
	ctx, cancel := context.WithTimeout(c.Context(), time.Minute)
	defer cancel()
	for _, i := range indexes {
		if err := c.brokers[i].WaitReady(ctx); err != nil {
			c.Fatal(err)
		}
	}
	time.Sleep(200 * time.Millisecond)
}

func (c *rpcCluster) client(options ...kgo.Opt) *kgo.Client {
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return c.configs[0].Dial(ctx, address) }
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers("host1:1", "host2:1", "host3:1"), kgo.Dialer(dial), kgo.MetadataMinAge(100*time.Millisecond))...)
	if err != nil {
		c.Fatal(err)
	}
	c.Cleanup(client.Close)
	return client
}

// mark alters a key of the whole cluster, and returns the reason of a rejection or "".
func (c *rpcCluster) mark(key, value string) string {
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}}}
	// The client would choose any broker, also one that is down.
	up := slices.IndexFunc(c.brokers[:], func(b *Broker) bool { return b != nil && !closed(b.Stopped()) })
	response, err := request.RequestWith(c.Context(), c.client().SeedBrokers()[up])
	if err != nil {
		c.Fatal(err)
	}
	if r := response.Resources[0]; r.ErrorCode != 0 {
		return kerr.ErrorForCode(r.ErrorCode).Error() + ": " + apitest.Text(r.ErrorMessage)
	}
	return ""
}

// wantLinks checks the mode of broker i+1, and the protocols of its links.
func (c *rpcCluster) wantLinks(i int, want string) {
	c.Helper()
	report := c.brokers[i].host.Links()
	got := report.Mode
	for _, l := range report.Links {
		got += " " + l.Protocol
	}
	if got != want {
		c.Fatalf("broker %d: %s, want %s: %+v", i+1, got, want, report)
	}
}

// keepsLeaders checks that a step, and the seconds after it, begin no term in any partition.
func (c *rpcCluster) keepsLeaders(what string, step func()) {
	c.Helper()
	terms := func() (all []segment.Term) {
		host := c.brokers[0].host
		for topic := range host.Meta().View().Topics() {
			for p := range topic.Partitions {
				all = append(all, host.LastTerm(topic.ID, int32(p)))
			}
		}
		return all
	}
	before := terms()
	step()
	time.Sleep(2500 * time.Millisecond)
	if after := terms(); !slices.Equal(before, after) || len(after) == 0 {
		c.Fatalf("%s: the terms went from %v to %v", what, before, after)
	}
}

// load produces numbered records until stop, which returns how many were acknowledged.
func (c *rpcCluster) load() (stop func() int) {
	producer, stopped, done := c.client(kgo.RecordPartitioner(kgo.RoundRobinPartitioner())), make(chan struct{}), make(chan int)
	createTopic1(c, producer, "t", 3, 3)
	go func() {
		n := 0
		defer func() { done <- n }()
		for ; !closed(stopped) && c.Context().Err() == nil; n++ {
			if err := producer.ProduceSync(c.Context(), &kgo.Record{Topic: "t", Value: []byte(strconv.Itoa(n))}).FirstErr(); err != nil {
				c.Error(err)
				return
			}
			time.Sleep(100 * time.Millisecond)
		}
	}()
	return func() int { close(stopped); return <-done }
}

// wantRecords checks that the topic has each of the numbers below count once.
func (c *rpcCluster) wantRecords(count int) {
	consumer, seen := c.client(kgo.ConsumeTopics("t")), map[string]bool{}
	ctx, cancel := context.WithTimeout(c.Context(), 10*time.Second)
	defer cancel()
	for len(seen) < count && ctx.Err() == nil {
		for _, r := range consumer.PollFetches(ctx).Records() {
			if seen[string(r.Value)] {
				c.Errorf("record %s is there twice", r.Value)
			}
			seen[string(r.Value)] = true
		}
	}
	if len(seen) != count || count < 50 {
		c.Errorf("%d records were acknowledged, and %d are there", count, len(seen))
	}
}

func wantText(t *testing.T, got any, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		t.Fatalf("got %q, want %q in it", fmt.Sprint(got), want)
	}
}

// S11, traps 9 and 10: a plaintext cluster comes to require TLS under load, with kills on the way.
func TestRunningClusterComesToRequireTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRPCCluster(t)
		c.open(0, 1, 2)
		stop := c.load()
		require := func() string { return c.mark(protocol.RPCTLSKey, protocol.RPCTLSRequired) }
		for i := range 3 {
			wantText(t, require(), "broker 3 does not use TLS: restart it with --certs-dir")
			c.brokers[i].close(i != 1)
			c.certify(i, c.ca, brokerURI(min(i, 1))) // broker 3 gets the certificate of broker 2
			c.configs[i].RPCTLS = "optional"
			c.open(i)
			if i == 1 {
				c.keepsLeaders("off and optional together", func() {})
			}
		}
		c.wantLinks(0, "optional tls plaintext")
		wantText(t, require(), "broker 3: broker 3 uses the certificate of broker 2")
		wantText(t, c.brokers[0].process().Warnings, "the link to broker 3 is plaintext: broker 3 uses the certificate of broker 2")
		c.keepsLeaders("a reload that mends a certificate", func() {
			c.certify(2, c.ca, brokerURI(2))
			if err := c.brokers[2].ReloadCertificates(); err != nil {
				t.Fatal(err)
			}
		})
		c.wantLinks(2, "optional tls tls")

		c.brokers[2].Kill()
		wantText(t, require(), "broker 3 does not respond")
		c.open(2)
		time.Sleep(time.Second)
		c.keepsLeaders("requiring TLS", func() {
			if reason := require(); reason != "" {
				t.Fatal(reason)
			}
		})

		// No flag brings plaintext back.
		c.brokers[1].Kill()
		bare := c.configs[1]
		bare.CertsDir, bare.RPCTLS = "", "off"
		_, err := Open(t.Context(), bare)
		wantText(t, err, "this cluster requires TLS between brokers, which no flag turns off")
		c.configs[1].RPCTLS = "off"
		c.open(1)
		for i := range 3 {
			c.wantLinks(i, "required tls tls")
		}
		c.wantRecords(stop())
	})
}

// S11, trap 9: what a cluster that was started with certificates does with the wrong ones.
func TestClusterWithCertificates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRPCCluster(t)
		for i := range 3 {
			c.certify(i, c.ca, brokerURI(i))
		}
		c.open(0, 1, 2)
		if !c.brokers[2].host.Switches().RPCTLSRequired {
			t.Error("the cluster has not recorded that it requires TLS")
		}
		waitsFor := func(text string) {
			t.Helper()
			b := openOnly(t, c.configs[2])
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			wantText(t, b.WaitReady(ctx), text)
			b.Kill()
		}

		// A reload leaves a good certificate in force, and a restart does not hide a bad one.
		c.certify(2, c.ca)
		wantText(t, c.brokers[2].ReloadCertificates(), "other brokers would not accept it: this broker's certificate (CN=node) is not a broker's")
		c.brokers[2].Kill()
		waitsFor("host1:2 (the peer rejects this broker: this broker's certificate (CN=node) is not a broker's")

		// The same for a broker that is about to join.
		if err := os.RemoveAll(c.configs[2].DataDir); err != nil {
			t.Fatal(err)
		}
		c.certify(2, certstest.NewCA(t, "other"), brokerURI(2))
		waitsFor("host1:2: the peer's certificate (CN=node) is from a CA (CN=CA) that this broker does not trust")
		c.configs[2].CertsDir = ""
		waitsFor("host1:2: the broker there requires TLS between brokers: start this one with --certs-dir")
		issued := c.certify(2, c.ca, "millrace://broker")
		c.open(2)
		c.wantLinks(0, "required tls tls")

		if _, _, err := c.brokers[0].host.Meta().Change(t.Context(), &metadata.RevokeSerials{Add: []string{certs.Serial(issued.Leaf)}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(200 * time.Millisecond)
		c.wantLinks(0, "required tls down")
		wantText(t, c.brokers[0].process().Warnings, "is revoked")
		c.certify(2, c.ca, brokerURI(2))
		if err := c.brokers[2].ReloadCertificates(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(1500 * time.Millisecond)
		c.wantLinks(0, "required tls tls")
	})
}

func TestRPCTLSNeedsItsFiles(t *testing.T) {
	files := certstest.NewCA(t, "CA").Issue(certstest.Spec{}).Write(t.TempDir())
	withoutCA := map[string]string{configs.KeystoreKey: files.Certificate, configs.PrivateKeyKey: files.Key}
	for want, change := range map[string]func(*Config){
		"--rpc-tls=optional needs a certificate":        func(c *Config) { c.RPCTLS = "optional" },
		"millrace.rpc.tls=required needs a certificate": func(c *Config) { c.RPCTLS, c.Settings = "off", map[string]string{protocol.RPCTLSKey: "required"} },
		"needs the CA of their certificates":            func(c *Config) { c.RPCAddr, c.Join, c.Settings = "127.0.0.1:1", []string{"127.0.0.1:1"}, withoutCA },
	} {
		config := testConfig(t)
		change(&config)
		_, err := Open(t.Context(), config)
		wantText(t, err, want)
	}
}
