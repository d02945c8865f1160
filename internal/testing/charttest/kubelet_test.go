//go:build chart && linux

package charttest

import (
	"context"
	"log"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

const (
	nodeName     = "node"
	pollInterval = 500 * time.Millisecond
)

// kubelet runs every pod of the cluster.
type kubelet struct {
	api   *apiClient
	image *image

	mu      sync.Mutex
	workers []*podWorker    // of all pods so far, the oldest first
	held    map[string]bool // by pod.key: pods that stay pending, as if no node had room
}

func newKubelet(api *apiClient, image *image) *kubelet {
	return &kubelet{api: api, image: image, held: map[string]bool{}}
}

// run follows the API server until the process ends.
func (k *kubelet) run() {
	for range time.Tick(pollInterval) {
		if err := k.syncPods(); err != nil {
			log.Print("kubelet: ", err)
		}
		if err := k.writeHosts(); err != nil {
			log.Print("kubelet: ", err)
		}
	}
}

// syncPods schedules and starts the new pods, and stops the deleted ones.
func (k *kubelet) syncPods() error {
	var pods struct{ Items []pod }
	if err := k.api.get("/api/v1/pods", &pods); err != nil {
		return err
	}

	k.mu.Lock()
	defer k.mu.Unlock()

	for _, w := range k.workers {
		i := slices.IndexFunc(pods.Items, func(p pod) bool { return p.Metadata.UID == w.pod.Metadata.UID })
		gone := i < 0
		if w.stopped || !gone && !pods.Items[i].isDeleted() {
			continue
		}

		w.stopped = true
		w.unreadyAtStop = unreadyPeers(w.pod, pods.Items)
		if !gone {
			w.gracePeriod = time.Duration(pods.Items[i].Metadata.DeletionGracePeriodSeconds) * time.Second
		}
		w.stop()
	}

	for _, p := range pods.Items {
		if p.Spec.NodeName != "" || p.isDeleted() || k.held[p.key()] {
			continue
		}
		binding := object{"metadata": object{"name": p.Metadata.Name}, "target": object{"name": nodeName}}
		if err := k.api.send("POST", p.path()+"/binding", binding); err != nil {
			return err
		}
		k.start(p)
	}
	return nil
}

func (k *kubelet) start(p pod) {
	ctx, stop := context.WithCancel(context.Background())
	w := &podWorker{
		kubelet: k,
		pod:     p,
		dir:     filepath.Join(work, "pods", p.Metadata.UID),
		network: podNetwork(len(k.workers)),
		stop:    stop,
	}
	k.workers = append(k.workers, w)
	go w.run(ctx)
}

// unreadyPeers returns the other brokers in a pod's namespace that are not ready.
func unreadyPeers(of pod, all []pod) []string {
	var names []string
	for _, p := range all {
		isPeer := p.isBroker() && p.Metadata.Namespace == of.Metadata.Namespace && p.key() != of.key()
		if isPeer && !p.isReady() {
			names = append(names, p.Metadata.Name)
		}
	}
	return names
}

// hold keeps new pods of a name from being scheduled, or lets them be again.
func (k *kubelet) hold(key string, held bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.held[key] = held
}

// history returns the workers of all pods that a namespace has had, the oldest first.
func (k *kubelet) history(namespace string) []*podWorker {
	k.mu.Lock()
	defer k.mu.Unlock()

	var workers []*podWorker
	for _, w := range k.workers {
		if w.pod.Metadata.Namespace == namespace {
			workers = append(workers, w)
		}
	}
	return workers
}
