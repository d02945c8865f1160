//go:build chart && linux

package charttest

import (
	"context"
	"crypto/tls"
	"fmt"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// podWorker runs one pod, which has one container besides its init containers.
type podWorker struct {
	kubelet *kubelet
	pod     pod
	dir     string // for its log and its volumes
	network podNetwork
	volumes map[string]string // the directories by the volumes' names
	stop    context.CancelFunc

	// gracePeriod is set before stop is called.
	gracePeriod time.Duration

	// The kubelet's lock guards these.
	stopped       bool
	unreadyAtStop []string // the other brokers that were not ready when the pod was deleted
}

func (w *podWorker) logPath() string { return filepath.Join(w.dir, "log") }

// run runs the pod until ctx ends, and then confirms its deletion.
func (w *podWorker) run(ctx context.Context) {
	err := w.runContainers(ctx)
	if err != nil && ctx.Err() == nil {
		log.Printf("kubelet: %s: %v", w.pod.key(), err)
	}
	<-ctx.Done()

	// Both fail if the pod is gone already, as one that had ended is at once.
	_ = w.report("Failed", false)
	_ = w.kubelet.api.send("DELETE", w.pod.path(), object{
		"gracePeriodSeconds": 0,
		"preconditions":      object{"uid": w.pod.Metadata.UID},
	})
}

func (w *podWorker) runContainers(ctx context.Context) error {
	main := w.pod.Spec.Containers[0]
	if main.Image != w.kubelet.image.name {
		return fmt.Errorf("there is no image %s", main.Image)
	}
	if err := os.MkdirAll(w.dir, 0o755); err != nil {
		return err
	}

	var err error
	w.volumes, err = w.prepareVolumes()
	if err != nil {
		return err
	}
	if err := w.network.create(); err != nil {
		return err
	}
	defer w.network.remove()

	if err := w.report("Pending", false); err != nil {
		return err
	}
	for _, c := range w.pod.Spec.InitContainers {
		if w.runContainer(ctx, c) != nil {
			return w.report("Failed", false)
		}
	}

	// A hook's pod ends with its container.
	if w.pod.Spec.RestartPolicy == "Never" {
		if w.runContainer(ctx, main) != nil {
			return w.report("Failed", false)
		}
		return w.report("Succeeded", false)
	}

	running, terminate := context.WithCancel(context.Background())
	go func() {
		<-ctx.Done()
		w.runPreStop(main)
		terminate()
	}()

	go w.watch(ctx, main)
	for ctx.Err() == nil {
		_ = w.runContainer(running, main) // its log says why it has ended
		pause(ctx, 2*time.Second)
	}
	<-running.Done()
	return nil
}

// runPreStop runs a container's preStop command, for the grace period at most.
func (w *podWorker) runPreStop(c container) {
	if c.Lifecycle.PreStop == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), w.gracePeriod)
	defer cancel()

	c.Args = c.Lifecycle.PreStop.Exec.Command[1:] // the image has only one program
	_ = w.runContainer(ctx, c)                    // the container stops either way
}

// runContainer runs a container until it exits, with its output in the pod's log.
func (w *podWorker) runContainer(ctx context.Context, c container) error {
	output, err := os.OpenFile(w.logPath(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer output.Close()

	cmd := w.command(ctx, c, c.Args)
	cmd.Stdout = output
	cmd.Stderr = output
	return cmd.Run()
}

// watch reports the changes of a container's readiness, and keeps its volumes up to date.
func (w *podWorker) watch(ctx context.Context, c container) {
	reported := w.report("Running", false) == nil
	wasReady := false
	for ctx.Err() == nil {
		ready := w.passes(c, c.StartupProbe) && w.passes(c, c.ReadinessProbe)
		if ready != wasReady || !reported {
			reported = w.report("Running", ready) == nil
			wasReady = ready
		}

		_, _ = w.prepareVolumes() // after an error they stay as they are
		pause(ctx, 2*pollInterval)
	}
}

// prober, like the kubelet, checks no certificate.
var prober = &http.Client{
	Timeout:   5 * time.Second,
	Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true},
}

func (w *podWorker) passes(c container, p *probe) bool {
	if p == nil {
		return true
	}

	get := p.HTTPGet
	port := c.Ports[slices.IndexFunc(c.Ports, func(port containerPort) bool { return port.Name == get.Port })]
	response, err := prober.Get(fmt.Sprintf("%s://%s:%d%s", strings.ToLower(get.Scheme), w.network.address(), port.ContainerPort, get.Path))
	if err != nil {
		return false
	}
	response.Body.Close()
	return response.StatusCode == http.StatusOK
}

// report sets the pod's status.
func (w *podWorker) report(phase string, ready bool) error {
	readiness := object{"type": "Ready", "status": "False", "lastTransitionTime": time.Now().UTC().Format(time.RFC3339)}
	if ready {
		readiness["status"] = "True"
	}

	address := w.network.address()
	return w.kubelet.api.send("PATCH", w.pod.path()+"/status", object{
		"metadata": object{"uid": w.pod.Metadata.UID}, // not the pod that has replaced it
		"status":   object{"phase": phase, "podIP": address, "podIPs": []object{{"ip": address}}, "conditions": []object{readiness}},
	})
}

func pause(ctx context.Context, duration time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(duration):
	}
}
