//go:build linux

package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/testing/machines"
	"github.com/millrace/millrace/internal/timeutil"
)

// copiesOfAll starts copies of all running brokers, which know only each other, as for a rehearsal.
func copiesOfAll(ctx context.Context, s *testbed) error {
	return s.startCopies(ctx, nil, s.others())
}

// copyOfOne starts a copy of one running broker, with the --join of its original.
func copyOfOne(ctx context.Context, s *testbed) error {
	return s.startCopies(ctx, s.rpcAddresses(), []int{2})
}

// startCopies starts copies of running brokers. They must wait, and health must tell of them.
func (s *testbed) startCopies(ctx context.Context, join []string, brokers []int) (err error) {
	copies, err := s.secondBrokers(join)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, killBrokers(copies)) }()

	if err := forEach(brokers, func(n int) error { return s.snapshot(n, copies.DataDir(n)) }); err != nil {
		return err
	}
	if err := forEach(brokers, copies.StartNode); err != nil {
		return err
	}

	if err := forEach(brokers, func(n int) error { return awaitLog(ctx, copies, n, "is a copy of a running broker") }); err != nil {
		return err
	}
	if _, err := s.awaitHealth(ctx, "runs on a copy of broker"); err != nil {
		return err
	}
	if err := mustWait(ctx, copies, brokers...); err != nil {
		return err
	}
	s.resumed(ctx, time.Now(), "copies have started")
	return nil
}

// majorityWithoutVolumes restarts the two followers of the metadata on empty directories, while its
// leader has not yet noticed that they are gone. Then they start on their volumes again.
func majorityWithoutVolumes(ctx context.Context, s *testbed) error {
	out, err := s.millrace(ctx, "cluster", "info", "--format", "json")
	if err != nil {
		return err
	}
	var info struct{ Controller int }
	if err := json.Unmarshal([]byte(out), &info); err != nil {
		return fmt.Errorf("cluster info: %w", err)
	}
	followers := s.others(info.Controller)

	if err := forEach(followers, s.takeVolume); err != nil {
		return err
	}
	if err := forEach(followers, s.cluster.StartNode); err != nil {
		return err
	}
	if err := mustWait(ctx, s.cluster, followers...); err != nil {
		return err
	}
	return forEach(followers, s.putBack)
}

// newcomerWithTakenID starts a new broker with the id of broker 1, and then restarts broker 1.
func newcomerWithTakenID(ctx context.Context, s *testbed) (err error) {
	newcomer, err := s.secondBrokers(s.rpcAddresses())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, killBrokers(newcomer)) }()

	if err := newcomer.StartNode(1); err != nil {
		return err
	}
	if err := awaitLog(ctx, newcomer, 1, "--node-id"); err != nil {
		return err
	}
	if _, err := s.awaitHealth(ctx, newcomer.RPCAddr(1)); err != nil {
		return err
	}

	if err := s.cluster.Stop(ctx, 1); err != nil {
		return err
	}
	if err := mustWait(ctx, newcomer, 1); err != nil {
		return err
	}
	return s.restart(ctx, 1)
}

// onceWithoutVolume starts a broker once on an empty directory, and then on its volume. The command
// that health names must bring back a partition whose only replica is there.
func onceWithoutVolume(ctx context.Context, s *testbed) error {
	single, err := s.newSideTopic(ctx, 1)
	if err != nil {
		return err
	}
	defer single.close()
	if err := single.writeFor(ctx, time.Second); err != nil {
		return err
	}
	n, err := s.leader(ctx, sideTopicName, 0)
	if err != nil {
		return err
	}

	if err := s.takeVolume(n); err != nil {
		return err
	}
	if err := s.cluster.StartNode(n); err != nil {
		return err
	}
	if _, err := s.awaitHealth(ctx, "mount it"); err != nil {
		return err
	}

	if err := s.putBack(n); err != nil {
		return err
	}
	if err := s.cluster.StartNode(n); err != nil {
		return err
	}
	health, err := s.awaitHealth(ctx, "millrace debug recover-partition")
	if err != nil {
		return err
	}
	command := regexp.MustCompile(`debug recover-partition .*`).FindString(health)
	if _, err := s.millrace(ctx, strings.Fields(command)...); err != nil {
		return err
	}

	if err := single.writeFor(ctx, time.Second); err != nil {
		return err
	}
	return s.mustServe(ctx, single.acknowledged)
}

// founderOnEmptyDisk empties the disk of the broker from which the cluster has grown, and starts it
// as before, without --join.
func founderOnEmptyDisk(ctx context.Context, s *testbed) error {
	const founder = 1
	if err := s.takeVolume(founder); err != nil {
		return err
	}
	s.allowExit(founder)

	since := time.Now()
	if err := s.cluster.StartNode(founder); err != nil {
		return err
	}
	if err := s.awaitExit(ctx, founder, "--join"); err != nil {
		return err
	}
	s.note("the lone broker has exited", time.Since(since))

	// The directory now belongs to the cluster that the broker has founded.
	if err := os.RemoveAll(s.cluster.DataDir(founder)); err != nil {
		return err
	}
	s.addFlags(founder, "--join", strings.Join(s.rpcAddresses(), ","))
	return s.restart(ctx, founder)
}

// allWithoutVolumes starts all brokers on empty directories, with the flag that doctor advises.
func allWithoutVolumes(ctx context.Context, s *testbed) error {
	report, _ := s.millrace(ctx, "doctor") // under load, a replica may lag
	flag := regexp.MustCompile(`--expect-cluster=\S+`).FindString(report)
	if flag == "" {
		return fmt.Errorf("doctor does not advise --expect-cluster: %s", report)
	}
	for _, n := range s.others() {
		s.addFlags(n, flag)
	}

	if err := forEach(s.others(), s.takeVolume); err != nil {
		return err
	}
	if err := forEach(s.others(), s.cluster.StartNode); err != nil {
		return err
	}
	if err := forEach(s.others(), func(n int) error { return awaitLog(ctx, s.cluster, n, "if its volume is not mounted") }); err != nil {
		return err
	}
	if err := mustWait(ctx, s.cluster, s.others()...); err != nil {
		return err
	}
	return forEach(s.others(), s.putBack)
}

// lateMount mounts a broker's volume over the empty directory on which it has started.
func lateMount(ctx context.Context, s *testbed) error {
	const late = 3
	if err := s.takeVolume(late); err != nil {
		return err
	}
	if err := s.restart(ctx, late); err != nil {
		return err
	}
	untouched := s.asideDir(late) + ".copy"
	if err := machines.Execute("", "cp", "-a", "--sparse=always", s.asideDir(late), untouched); err != nil {
		return err
	}
	timeutil.Sleep(ctx, time.Second) // the broker's new replicas take records

	// Each broker has its own mount namespace, so the mount ends with its process.
	s.allowExit(late)
	since := time.Now()
	pid := strconv.Itoa(s.cluster.Pid(late))
	if err := machines.Execute("", "nsenter", "--target", pid, "--mount", "mount", "--bind", s.asideDir(late), s.cluster.DataDir(late)); err != nil {
		return err
	}
	if err := s.awaitExit(ctx, late, "the data folder has changed"); err != nil {
		return err
	}
	s.note("the broker has exited", time.Since(since))

	if err := machines.Execute("", "diff", "--recursive", "--brief", untouched, s.asideDir(late)); err != nil {
		return fmt.Errorf("the broker has written to the volume: %w", err)
	}
	return s.putBack(late)
}
