// Package restproxy serves version 2 of Confluent's REST Proxy API, and the produce route of version 3
// (docs/rest-proxy.md). Like package rest, it reaches records only through package gateway.
package restproxy

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/server/internal/http/gateway"
	"github.com/millrace/millrace/server/internal/http/web"
	"github.com/millrace/millrace/server/internal/relay"
)

const plainType = "application/vnd.kafka.v2+json"

// Prefixes are the patterns of the paths that a Proxy serves.
var Prefixes = []string{"/topics", "/topics/", "/brokers", "/consumers/", "/v3/"}

type object = map[string]any

// sent is what a handler returns that has written its response.
type sent struct{}

// Proxy is an http.Handler.
type Proxy struct {
	*http.ServeMux
	server  *web.Server
	cluster gateway.Cluster
	peers   relay.Service[operation, outcome]
	running sync.WaitGroup // the goroutines of the consumers

	mu        sync.Mutex
	consumers map[consumerID]*consumer // guarded by mu
}

// routes has the handler of each pattern. What one returns is sent as JSON, and nil as 204.
func routes() map[string]func(*Proxy, *web.Call) (any, error) {
	all := map[string]func(*Proxy, *web.Call) (any, error){
		"GET /brokers":                                       (*Proxy).listBrokers,
		"GET /topics":                                        (*Proxy).listTopics,
		"GET /topics/{topic}":                                (*Proxy).describeTopic,
		"GET /topics/{topic}/partitions":                     (*Proxy).describePartitions,
		"GET /topics/{topic}/partitions/{partition}":         (*Proxy).describePartitions,
		"GET /topics/{topic}/partitions/{partition}/offsets": (*Proxy).describeOffsets,
		"POST /topics/{topic}":                               (*Proxy).produce,
		"POST /topics/{topic}/partitions/{partition}":        (*Proxy).produce,
		"POST /consumers/{group}":                            (*Proxy).createConsumer,
		"GET /v3/clusters":                                   (*Proxy).listClusters,
		"POST /v3/clusters/{cluster}/topics/{topic}/records": (*Proxy).produceV3,
	}
	for pattern := range consumerRoutes {
		all[pattern] = (*Proxy).useConsumer
	}
	return all
}

// Patterns returns all routes, as http.ServeMux spells them.
func Patterns() []string { return slices.Sorted(maps.Keys(routes())) }

// New returns a Proxy, before the relay has started.
func New(server *web.Server, cluster gateway.Cluster, r *relay.Relay) *Proxy {
	p := &Proxy{ServeMux: http.NewServeMux(), server: server, cluster: cluster, consumers: map[consumerID]*consumer{}}
	p.peers = relay.Register(r, "consumer", p.operate)
	for pattern, handle := range routes() {
		handler := server.Handler(web.Program, func(c *web.Call) error {
			if !isV3(c) {
				c.W.Header().Set("Content-Type", plainType)
			}
			body, err := handle(p, c)
			if err == nil && body == nil {
				c.W.WriteHeader(http.StatusNoContent)
			} else if err == nil && body != (sent{}) {
				c.Respond(http.StatusOK, body)
			}
			return err
		}, fail)
		p.Handle(pattern, handler)
		p.Handle(pattern+"/{$}", handler)
	}
	p.Handle("/", server.Handler(web.Program, func(c *web.Call) error {
		return web.Errorf(http.StatusNotFound, "the REST Proxy has no route %.10s %.100q", c.R.Method, c.R.URL.Path)
	}, fail))
	return p
}

func isV3(c *web.Call) bool { return strings.HasPrefix(c.R.URL.Path, "/v3/") }

// The codes of errors. The first three digits are the status.
const (
	codeNoTopic, codeNoPartition, codeNoConsumer = 40401, 40402, 40403
	codeOtherFormat                              = 40601
	codeConsumerExists, codeIllegalState         = 40902, 40903
	codeInvalidConsumer                          = 42204
	codeKafka, codeRetriable                     = 50002, 50003
)

func coded(code int, format string, args ...any) *web.Problem {
	p := web.Errorf(code/100, format, args...)
	p.Code = strconv.Itoa(code)
	return p
}

func unprocessable(format string, args ...any) error {
	return web.Errorf(http.StatusUnprocessableEntity, format, args...)
}

func fail(c *web.Call, p *web.Problem) {
	body := errorBody(p)
	c.AdviseRetry(p)
	c.Respond(p.Status, body)
}

// errorBody also gives the problem the original's status.
func errorBody(p *web.Problem) object {
	code, _ := strconv.Atoi(p.Code)
	switch {
	case p.Code == kerr.UnknownTopicOrPartition.Message:
		code, p.Hint = codeNoTopic, "the REST Proxy creates no topic; see: millrace topic create --help"
	case p.Code == kerr.InvalidPartitions.Message:
		code, p.Status = codeNoPartition, http.StatusNotFound
	case p.Status == http.StatusUnauthorized, p.Status == http.StatusForbidden:
		code = 100*p.Status + 1
	}
	return object{"error_code": cmp.Or(code, p.Status), "message": messageOf(p)}
}

func messageOf(p *web.Problem) string { return strings.TrimSuffix(p.Message+"; "+p.Hint, "; ") }
