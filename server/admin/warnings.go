package admin

import (
	"context"
	"encoding/json"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
)

// Warning is something that a broker asks its operator to correct, such as a certificate that
// expires soon.
type Warning struct {
	// Broker is the broker's ID.
	Broker int32
	// Name says what kind of warning it is, for scripts.
	Name string
	// Message says what is wrong, and Hint what to do. Each is one line of text.
	Message, Hint string
}

// warnings asks the given brokers at once, and returns their warnings in the order of the brokers.
// It omits a broker that does not respond within two seconds.
func (s *Service) warnings(ctx context.Context, brokers []int32) []Warning {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	byBroker := make([][]Warning, len(brokers))
	var requests sync.WaitGroup
	for i, broker := range brokers {
		requests.Go(func() {
			var status struct {
				Warnings []tags.Warning `json:"warnings"`
			}
			if s.statusOf(ctx, broker, &status) {
				for _, w := range status.Warnings {
					byBroker[i] = append(byBroker[i], Warning{broker, w.Name, w.Message, w.Hint})
				}
			}
		})
	}
	requests.Wait()
	return slices.Concat(byBroker...)
}

// statusOf decodes a broker's status into status, and reports whether the broker sent one.
func (s *Service) statusOf(ctx context.Context, broker int32, status any) (ok bool) {
	request := kmsg.NewPtrDescribeClusterRequest()
	request.UnknownTags.Set(tags.Status, nil)
	response, err := request.RequestWith(ctx, s.to(broker))
	if err != nil {
		return false
	}
	response.UnknownTags.Each(func(tag uint32, content []byte) {
		ok = ok || tag == tags.Status && json.Unmarshal(content, status) == nil
	})
	return ok
}
