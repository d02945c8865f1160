package schemas

import (
	"bytes"
	"encoding/binary"
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
)

// Request is a request to the registry. Target is an escaped path, with its query.
type Request struct {
	Method, Target string
	Body           []byte
}

// Response is the registry's response. Unless Status is 200, Body is an Error.
type Response struct {
	Status int
	Body   []byte
}

// Kafka returns the request that carries r to a broker's Kafka port.
func (r Request) Kafka() kmsg.Request {
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.UnknownTags.Set(tags.Registry, append([]byte(r.Method+" "+r.Target+"\n"), r.Body...))
	return request
}

// RequestIn is the inverse of [Request.Kafka].
func RequestIn(request *kmsg.IncrementalAlterConfigsRequest) (r Request, ok bool) {
	line, body, ok := bytes.Cut(tags.Get(&request.UnknownTags, tags.Registry), []byte("\n"))
	method, target, _ := strings.Cut(string(line), " ")
	return Request{method, target, body}, ok && len(request.Resources) == 0 && !request.ValidateOnly
}

// Kafka returns the response that carries r.
func (r Response) Kafka() kmsg.Response {
	response := kmsg.NewPtrIncrementalAlterConfigsResponse()
	response.UnknownTags.Set(tags.Registry, append(binary.BigEndian.AppendUint16(nil, uint16(r.Status)), r.Body...))
	return response
}

// ErrNoRegistry means that a broker has ignored a Request.
var ErrNoRegistry = errors.New("the cluster has no schema registry: it is Kafka, or an earlier Millrace")

// ResponseIn is the inverse of [Response.Kafka]. It passes an error on.
func ResponseIn(response kmsg.Response, err error) (Response, error) {
	if err != nil {
		return Response{}, err
	}
	field := tags.Get(&response.(*kmsg.IncrementalAlterConfigsResponse).UnknownTags, tags.Registry)
	if len(field) < 2 {
		return Response{}, ErrNoRegistry
	}
	return Response{int(binary.BigEndian.Uint16(field)), field[2:]}, nil
}
