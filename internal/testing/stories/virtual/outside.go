package virtual

import (
	"sync"

	"github.com/millrace/millrace/internal/testing/stories/stage"
	"github.com/millrace/millrace/internal/testing/transporttest"
)

// outside is the network between the brokers and [stage.Outside]. Each service and each worker has a host
// of its own there, so that it can be disconnected alone. Otherwise its links are those of Outside.
type outside struct {
	network *transporttest.Network

	mu sync.Mutex
	// links has the link of each broker.
	links map[int]stage.Link
	// disconnected has an entry for each service and each worker, by name.
	disconnected map[string]bool
}

// hostOfProgram returns the name of a service's or a worker's host.
func hostOfProgram(name string) string { return "outside-" + name }

// setLink sets the links between a broker and all hosts outside.
func (o *outside) setLink(id int, link stage.Link) {
	o.mu.Lock()
	defer o.mu.Unlock()

	o.links[id] = link
	connect(o.network, hostOf(id), hostOf(stage.Outside), link)
	for name := range o.disconnected {
		o.connectProgram(name, id)
	}
}

// setDisconnected sets the links between a service or a worker and all brokers.
func (o *outside) setDisconnected(name string, disconnected bool) {
	o.mu.Lock()
	defer o.mu.Unlock()

	o.disconnected[name] = disconnected
	for id := range o.links {
		o.connectProgram(name, id)
	}
}

// connectProgram applies the link between a service or a worker and one broker. The caller holds mu.
func (o *outside) connectProgram(name string, id int) {
	link := o.links[id]
	if o.disconnected[name] {
		link = stage.Link{State: stage.Silent}
	}
	connect(o.network, hostOf(id), hostOfProgram(name), link)
}
