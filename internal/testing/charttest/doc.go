// Package charttest installs the Helm chart and the image of a release on a real Kubernetes API
// server with its controllers. Run it with make test-chart, as root on Linux.
//
// There is no container engine, so the test stands in for the kubelet, the scheduler, the cluster's
// DNS and the volume driver. It runs each container from the unpacked image, as its user, with
// namespaces and a read-only root. Each pod has an address of its own, and finds the others in a
// hosts file that follows the EndpointSlices. A preStop command runs before SIGTERM.
// Liveness probes and resources are ignored. So the rules that place pods, a volume's growth and
// registries are untried, as are cert-manager, Argo CD, Flux, service meshes and OpenShift.
//
// Everything runs in network, mount and process namespaces of the test's own, and ends with it.
package charttest
