package server

import (
	"context"
	"fmt"
	"strings"
	"testing"
)

func TestStartupKeys(t *testing.T) {
	const both = "controller.listener.names=CONTROLLER listeners=PLAINTEXT://:9192,CONTROLLER://:9193 "
	for _, row := range []struct {
		config         Config
		settings, want string
	}{
		{Config{NodeID: 1}, both + "node.id=7 log.dirs=/d broker.rack=a advertised.listeners=PLAINTEXT://h:1,CONTROLLER://h:2 process.roles=broker,controller",
			"7 /d a"},
		{Config{DataDir: "./millrace-data"}, "log.dir=/d broker.id=3", "3 /d"},
		{Config{NodeID: 2, DataDir: "/d"}, "node.id=2 broker.id=-1 log.dirs=/d log.dir=/e", "2 /d"},
		{Config{Join: []string{"a:1"}}, "process.roles=broker controller.quorum.voters=1@a:1,2@b:1", "0"},
		{Config{NodeID: 2}, "node.id=3", "node.id is 3, but --node-id is 2"},
		{Config{}, "node.id=0 broker.id=3", "broker.id is 3, but node.id is 0"},
		{Config{DataDir: "/d"}, "log.dirs=/e", `but --data-dir is "/d"`},
		{Config{}, "log.dirs=/d,/e", "2 folders"},
		{Config{}, "listeners=localhost:9092", "want NAME://host:port"},
		{Config{}, "controller.quorum.voters=1@a:1,2@b:1", "--join"},
		{Config{}, "process.roles=broker", "--join"},
		{Config{}, "process.roles=controller", "has no broker"},
	} {
		row.config.Settings = map[string]string{}
		for _, pair := range strings.Fields(row.settings) {
			key, value, _ := strings.Cut(pair, "=")
			row.config.Settings[key] = value
		}
		c, err := row.config.withSettings()
		got := strings.TrimSpace(fmt.Sprintln(c.NodeID, c.DataDir, c.Rack))
		if err == nil && got != row.want || err != nil && (!strings.Contains(err.Error(), row.want) || row.want == "0") {
			t.Errorf("%s: %q, %v; want %s", row.settings, got, err, row.want)
		}
	}
}

func TestConfigValidatesAtOnce(t *testing.T) {
	_, err := Open(context.Background(), Config{NodeID: -1, KafkaAddr: "nonsense", Advertise: "host:0", Join: []string{"a:1", "a:1"},
		FoundWithout: "b:1", Settings: map[string]string{"nope": "1"}})
	if err == nil {
		t.Fatal("opened")
	}
	for _, want := range []string{"node id -1", `Kafka address "nonsense"`, `advertised address "host:0"`, "given twice", `"b:1"`, `"nope"`} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q is not in: %v", want, err)
		}
	}
}
