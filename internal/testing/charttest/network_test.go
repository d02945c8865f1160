//go:build chart && linux

package charttest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// nodeAddress is the test's own address on the bridge that joins the pods.
const nodeAddress = "10.77.0.1"

// setUpNode prepares the test's new namespaces.
func setUpNode() error {
	if err := unix.Mount("proc", "/proc", "proc", 0, ""); err != nil {
		return fmt.Errorf("mount /proc: %w", err)
	}

	// ip keeps the names of network namespaces in /run.
	if err := unix.Mount("tmpfs", "/run", "tmpfs", 0, ""); err != nil {
		return fmt.Errorf("mount /run: %w", err)
	}

	return ip(
		"link set lo up",
		"link add pods type bridge",
		"link set pods address 02:00:00:00:00:01", // or it would change as pods come and go
		"address add "+nodeAddress+"/16 dev pods",
		"link set pods up",
	)
}

// podNetwork is the network namespace of a pod. No two pods get the same, so addresses change at a
// restart as they do in Kubernetes.
type podNetwork int

func (n podNetwork) name() string    { return fmt.Sprintf("pod%d", n) }
func (n podNetwork) path() string    { return "/run/netns/" + n.name() }
func (n podNetwork) address() string { return fmt.Sprintf("10.77.%d.%d", 1+n/250, 1+n%250) }

func (n podNetwork) create() error {
	inPod := "-n " + n.name()
	return ip(
		"netns add "+n.name(),
		"link add "+n.name()+" type veth peer name eth0 netns "+n.name(),
		"link set "+n.name()+" master pods up",
		inPod+" address add "+n.address()+"/16 dev eth0",
		inPod+" link set eth0 up",
		inPod+" link set lo up",
	)
}

func (n podNetwork) remove() error { return ip("netns delete " + n.name()) }

func ip(lines ...string) error {
	for _, line := range lines {
		if _, err := output(exec.Command("ip", strings.Fields(line)...)); err != nil {
			return err
		}
	}
	return nil
}

// writeHosts gives all containers the names that a cluster's DNS has for headless Services.
func (k *kubelet) writeHosts() error {
	var slices struct{ Items []endpointSlice }
	if err := k.api.get("/apis/discovery.k8s.io/v1/endpointslices", &slices); err != nil {
		return err
	}

	hosts := "127.0.0.1 localhost\n"
	for _, slice := range slices.Items {
		service := slice.Metadata.Labels["kubernetes.io/service-name"] + "." + slice.Metadata.Namespace + ".svc"
		for _, endpoint := range slice.Endpoints {
			if endpoint.Conditions.Ready && endpoint.Hostname != "" {
				hosts += fmt.Sprintf("%s %s.%s %[3]s %[3]s.cluster.local\n", endpoint.Addresses[0], endpoint.Hostname, service)
			}
		}
	}

	path := filepath.Join(k.image.root, "etc", "hosts")
	if err := os.WriteFile(path+".new", []byte(hosts), 0o644); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}
