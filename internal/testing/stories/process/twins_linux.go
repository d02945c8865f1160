package process

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/testing/stories/stage"
)

// twinPorts are those of a twin, which shares its broker's address.
var twinPorts = localcluster.Ports{Kafka: 9192, RPC: 33245, HTTP: 9744}

// StartTwin starts a twin on its broker's machine, as the only node of a local cluster.
func (s *Stage) StartTwin(twin stage.Twin) error {
	if s.isOnLoopback() {
		return errOnLoopback
	}

	m, err := s.machine(twin.ID)
	if err != nil {
		return err
	}

	cluster, err := localcluster.New(s.configOfTwin(twin, m.number))
	if err != nil {
		return err
	}

	if twin.HasCopy {
		err = copyOnto(m.folder.copy, cluster.DataDir(1))
		if err != nil {
			return err
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.twins[twin.ID] = cluster
	return cluster.StartNode(1)
}

// configOfTwin returns how a twin runs on a machine. A flag that is repeated replaces the earlier one.
func (s *Stage) configOfTwin(twin stage.Twin, number int) localcluster.Config {
	config := localcluster.Config{
		Binary: s.programs.Current.Path,
		Dir:    filepath.Join(s.dir, fmt.Sprint("twin", twin.ID)),
		Hosts:  []string{s.network.Address(number)},
		Ports:  []localcluster.Ports{twinPorts},
		Wrap:   func(_ int, line []string) []string { return s.network.Wrap(number, line) },
	}

	if twin.IsStranger {
		config.Ports[0].RPC = s.ports.RPC
		config.Secure = s.isSecure
		if s.isSecure {
			// Without TLS, a client would trust any broker at a bootstrap address, and join its groups.
			config.Ports[0].Kafka = s.ports.Kafka
		}
		return config
	}

	config.Args = slices.Concat([]string{"--node-id", strconv.Itoa(twin.ID), "--join", strings.Join(twin.Join, ",")}, settingFlags(twin.Settings))
	if s.isSecure {
		config.Args = append(config.Args, "--config", s.logins.files.ConfigFile(int32(twin.ID)))
	}
	return config
}

// TwinStatus returns that of a twin, which is zero unless that was started.
func (s *Stage) TwinStatus(id int) stage.Status {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.twins[id] == nil {
		return stage.Status{}
	}
	return statusOf(s.twins[id], 1)
}

// KillTwins ends all twins.
func (s *Stage) KillTwins() error {
	s.mu.Lock()
	defer s.mu.Unlock()

	var errs []error
	for _, twin := range s.twins {
		errs = append(errs, twin.Kill(1))
	}
	return errors.Join(errs...)
}

// statusOf returns that of a node.
func statusOf(cluster *localcluster.Cluster, number int) stage.Status {
	// The log is read afterwards, so that it is complete if the process has ended.
	isRunning := cluster.Running(number)
	log, _ := os.ReadFile(cluster.LogFile(number)) // A node that was never started has said nothing.

	return stage.Status{Log: string(log), IsRunning: isRunning, IsReady: strings.Contains("\n"+string(log), "\nready")}
}
