// Package testbroker gives a test one broker in its own process: broker 1, on free ports and on the
// real file system. Unlike millracetest it changes no setting, and hands out the broker itself. A
// test that needs several, or cuts the network, uses package inprocess.
//
//	broker := testbroker.Start(t, map[string]string{"num.partitions": "2"}, testbroker.WithHTTP)
package testbroker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/millrace/millrace/internal/inprocess"
	"github.com/millrace/millrace/server"
)

// readyTimeout bounds the start of a broker.
const readyTimeout = time.Minute

// Start returns a broker that is ready, and closes it when the test ends; the test may do so
// earlier. The functions alter its configuration.
func Start(t testing.TB, settings map[string]string, alter ...func(*server.Config)) *server.Broker {
	t.Helper()
	node, err := start(t.TempDir(), settings, alter)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := node.Stop(); err != nil {
			t.Error(err)
		}
	})
	return node.Broker()
}

// WithHTTP makes the broker serve HTTP.
func WithHTTP(c *server.Config) { c.HTTPAddr = "127.0.0.1:0" }

// In gives the broker a data directory of the test's choice.
func In(dir string) func(*server.Config) { return func(c *server.Config) { c.DataDir = dir } }

// Main runs the tests of a package with a broker that they share, and returns their exit code. It
// calls ready before the first test, and fails if a goroutine outlives the broker.
func Main(m *testing.M, ready func(*server.Broker), settings map[string]string, alter ...func(*server.Config)) int {
	fail := func(err error) int {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	dir, err := os.MkdirTemp("", "millrace-test-")
	if err != nil {
		return fail(err)
	}
	defer os.RemoveAll(dir)
	node, err := start(dir, settings, alter)
	if err != nil {
		return fail(err)
	}
	ready(node.Broker())
	code := m.Run()
	if err = node.Stop(); err == nil && code == 0 {
		err = goleak.Find()
	}
	if err != nil {
		return fail(err)
	}
	return code
}

func start(dir string, settings map[string]string, alter []func(*server.Config)) (*inprocess.Node, error) {
	configure := func(c *server.Config) {
		c.Settings = settings
		if settings["listeners"] != "" { // a broker rejects having both
			c.KafkaAddr = ""
		}
		for _, f := range alter {
			f(c)
		}
	}
	cluster, err := inprocess.Listen(inprocess.Config{Dir: dir, Nodes: 1, Ports: []inprocess.Ports{{}}, Durable: true, OnConfig: configure})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), readyTimeout)
	defer cancel()
	if err := cluster.StartAll(ctx); err != nil {
		return nil, errors.Join(err, cluster.Close())
	}
	return cluster.Nodes()[0], nil
}
