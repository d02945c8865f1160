// Package links reports which connections between brokers have TLS, and checks that a cluster can
// require it without losing one:
//
//	reporter := links.New(links.Config{Node: 1, Peers: mux, Guard: guard})
//	report := reporter.Local(view)
//	err := reporter.Check(ctx, view) // asks every broker for its report
package links

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/network/pipeline"
	"github.com/millrace/millrace/replication/internal/network/rpctls"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
)

// The protocols of a Link.
const (
	TLS       = "tls"
	Plaintext = "plaintext"
	Down      = "down"
)

// Report is one broker's view of its RPC port. Brokers and tools of different versions exchange
// it, so the JSON names may not change.
type Report struct {
	// Mode is the one in force: off, optional or required.
	Mode string `json:"mode"`
	// Problem is why this broker's certificate does not serve between brokers; empty if it does.
	Problem string `json:"problem,omitempty"`
	// Links has an entry for each other registered broker.
	Links []Link `json:"links"`
	// TLS and Plaintext count the open connections, those of unregistered nodes included.
	TLS       int `json:"tls_connections"`
	Plaintext int `json:"plaintext_connections"`
}

// Link describes all connections with one broker, in both directions.
type Link struct {
	// Node is the other broker.
	Node metadata.NodeID `json:"node"`
	// Protocol is Plaintext if any connection is, Down if the broker is not reached, and else TLS.
	Protocol string `json:"protocol"`
	// Problem is why TLS failed, if this broker knows.
	Problem string `json:"problem,omitempty"`
	// Pipeline is for this broker's own metrics.
	Pipeline pipeline.Stats `json:"-"`
}

// Peers is the part of transport.Mux that a Reporter needs.
type Peers interface {
	Links() []transport.Link
	Status(metadata.NodeID) (transport.Status, bool)
	Call(ctx context.Context, node metadata.NodeID, class transport.Class, method transport.Method, body ...[]byte) ([]byte, error)
}

// Config is what a Reporter needs.
type Config struct {
	// Node is this broker's id.
	Node  metadata.NodeID
	Peers Peers
	Guard *rpctls.Guard
	// Pipelines may be nil.
	Pipelines *pipeline.Links
}

// Reporter describes a broker's links. It has no state of its own.
type Reporter struct{ config Config }

// New returns a reporter.
func New(config Config) *Reporter { return &Reporter{config} }

// Local returns this broker's report. It asks no peer.
func (r *Reporter) Local(view *metadata.View) Report {
	report := Report{Mode: r.config.Guard.Mode().String(), Links: []Link{}}
	if err := r.config.Guard.CheckOwn(); err != nil {
		report.Problem = err.Error()
	}
	open := r.config.Peers.Links()
	for _, c := range open {
		if c.TLS {
			report.TLS++
		} else {
			report.Plaintext++
		}
	}
	for b := range view.Brokers() {
		if b.Node != r.config.Node {
			report.Links = append(report.Links, r.describe(b.Node, open))
		}
	}
	return report
}

func (r *Reporter) describe(node metadata.NodeID, open []transport.Link) Link {
	link := Link{Node: node, Protocol: TLS}
	link.Pipeline = r.config.Pipelines.To(node).Stats()

	if status, _ := r.config.Peers.Status(node); !status.Up {
		link.Protocol = Down
		if refused, ok := errors.AsType[*transport.RefusedError](status.Err); ok && refused.Reason == transport.RefusedTLS {
			link.Problem = refused.Text
		}
	}
	for _, c := range open {
		if c.Node == node && !c.TLS {
			link.Protocol = Plaintext
			if c.Fallback != nil {
				link.Problem = c.Fallback.Error()
			}
		}
	}
	return link
}

// Handler serves transport.MethodLinks.
func (r *Reporter) Handler(view func() *metadata.View) transport.Handler {
	return func(request *transport.Request) {
		body, _ := json.Marshal(r.Local(view())) // strings and numbers cannot fail
		request.Reply(body)
	}
}

// Check returns nil if every registered broker is up, has a valid certificate, and has only TLS
// links with all the others. Otherwise requiring TLS would cut a broker off, and the error says
// which and why.
func (r *Reporter) Check(ctx context.Context, view *metadata.View) error {
	ctx, cancel := context.WithTimeout(ctx, timing.PeerCall)
	defer cancel()
	brokers := slices.Collect(view.Brokers())
	reports, errs := make([]Report, len(brokers)), make([]error, len(brokers))
	var work sync.WaitGroup
	for i, b := range brokers {
		work.Go(func() { reports[i], errs[i] = r.ask(ctx, view, b.Node) })
	}
	work.Wait()
	var causes, effects []string
	for i, b := range brokers {
		switch report := reports[i]; {
		case errs[i] != nil:
			causes = append(causes, fmt.Sprintf("broker %d does not respond: start it, or decommission it if it is gone for good", b.Node))
		case report.Mode == rpctls.Off.String():
			causes = append(causes, fmt.Sprintf("broker %d does not use TLS: restart it with --certs-dir and --rpc-tls=optional", b.Node))
		case report.Problem != "":
			causes = append(causes, fmt.Sprintf("broker %d: %s", b.Node, report.Problem))
		default:
			effects = append(effects, weakLinks(b.Node, report, brokers)...)
		}
	}
	if len(causes) == 0 { // one broker's mistake shows in all its links, which would only repeat it
		causes = effects
	}
	if len(causes) == 0 {
		return nil
	}
	const shown = 3
	if more := len(causes) - shown; more > 0 {
		causes = append(causes[:shown], fmt.Sprintf("and %d more", more))
	}
	return errors.New(strings.Join(causes, "; "))
}

// weakLinks describes the links of a report that are not TLS. One that the report lacks is down.
func weakLinks(node metadata.NodeID, report Report, brokers []*metadata.Broker) (texts []string) {
	for _, other := range brokers {
		link := Link{Protocol: Down}
		if i := slices.IndexFunc(report.Links, func(l Link) bool { return l.Node == other.Node }); i >= 0 {
			link = report.Links[i]
		}
		if other.Node == node || link.Protocol == TLS {
			continue
		}
		text := fmt.Sprintf("the link of broker %d to broker %d is %s", node, other.Node, link.Protocol)
		if link.Problem != "" {
			text += " (" + link.Problem + ")"
		}
		texts = append(texts, text)
	}
	return texts
}

func (r *Reporter) ask(ctx context.Context, view *metadata.View, node metadata.NodeID) (report Report, err error) {
	if node == r.config.Node {
		return r.Local(view), nil
	}
	body, err := r.config.Peers.Call(ctx, node, transport.Control, transport.MethodLinks)
	if err == nil {
		err = json.Unmarshal(body, &report)
	}
	return report, err
}
