// Package clientlist asks all brokers who their clients are, and joins the responses for the command
// line and the console. The brokers decide what a client does wrong, and this package says in that
// client's own terms how to cure it.
//
//	list, err := clientlist.Ask(ctx, transport.RequestBroker, brokers, tags.ClientQuery{})
package clientlist

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// ErrNoList reports a cluster in which no broker lists its clients.
var ErrNoList = errors.New("these brokers do not list their clients, as only Millrace does")

// List holds the clients of a cluster, ordered by id, user and host.
type List struct {
	Clients []tags.Client `json:"clients"`
	// OnlyOwn says that the caller may not describe the cluster, and so sees only its own clients.
	OnlyOwn bool `json:"only_own"`
	// HidesTopics says that the clients also use topics that the caller may not describe. Those uses and
	// their findings are left out.
	HidesTopics bool `json:"hides_topics"`
	// Young holds the brokers that have started within the last hour, and know nothing of the time before.
	Young []int32 `json:"young_brokers"`
	// Cut holds the brokers that have had no room for all their clients.
	Cut []int32 `json:"cut_at"`
	// Silent holds the brokers that did not respond, and Outdated those that have no list.
	Silent   []int32 `json:"silent_brokers"`
	Outdated []int32 `json:"outdated_brokers"`
}

// Brokers returns the ids of a cluster's brokers, also of those that are down.
func Brokers(ctx context.Context, transport ops.Transport) ([]int32, error) {
	request := kmsg.NewPtrDescribeClusterRequest()
	request.IncludeFencedBrokers = true
	raw, _, err := transport.Request(ctx, request)
	if err != nil {
		return nil, err
	}

	response := raw.(*kmsg.DescribeClusterResponse)
	ids := make([]int32, len(response.Brokers))
	for i, b := range response.Brokers {
		ids[i] = b.NodeID
	}
	return ids, kerr.ErrorForCode(response.ErrorCode)
}

// Requester sends a request to one broker.
type Requester func(ctx context.Context, broker int32, request kmsg.Request) (kmsg.Response, error)

// Ask asks the brokers at once, and waits for them until ctx ends. It fails only if none has sent a list.
func Ask(ctx context.Context, request Requester, brokers []int32, query tags.ClientQuery) (List, error) {
	brokers = slices.Sorted(slices.Values(brokers))
	reports := make([]tags.ClientReport, len(brokers))
	failures := make([]error, len(brokers))

	var asking sync.WaitGroup
	for i, broker := range brokers {
		asking.Go(func() { reports[i], failures[i] = askOne(ctx, request, broker, query) })
	}
	asking.Wait()

	list := List{Young: []int32{}, Cut: []int32{}, Silent: []int32{}, Outdated: []int32{}}
	var rows []tags.Client
	for i, broker := range brokers {
		switch {
		case errors.Is(failures[i], ErrNoList):
			list.Outdated = append(list.Outdated, broker)
		case failures[i] != nil:
			list.Silent = append(list.Silent, broker)
		case reports[i].Cut:
			list.Cut = append(list.Cut, broker)
		}
		if reports[i].Young {
			list.Young = append(list.Young, broker)
		}

		list.OnlyOwn = list.OnlyOwn || reports[i].OnlyOwn
		list.HidesTopics = list.HidesTopics || reports[i].HidesTopics
		rows = append(rows, reports[i].Clients...)
	}
	list.Clients = Join(rows)

	switch {
	case len(list.Outdated)+len(list.Silent) < len(brokers):
		return list, nil
	case len(list.Outdated) > 0:
		return list, ErrNoList
	case len(brokers) == 0:
		return list, errors.New("the cluster names no broker")
	}
	return list, fmt.Errorf("no broker lists its clients: broker %d: %w", brokers[0], failures[0])
}

func askOne(ctx context.Context, send Requester, broker int32, query tags.ClientQuery) (tags.ClientReport, error) {
	text, _ := json.Marshal(query) // no field can fail
	request := kmsg.NewPtrDescribeClusterRequest()
	request.UnknownTags.Set(tags.Clients, text)

	raw, err := send(ctx, broker, request)
	if err != nil {
		return tags.ClientReport{}, err
	}
	response := raw.(*kmsg.DescribeClusterResponse)
	if err := kerr.ErrorForCode(response.ErrorCode); err != nil {
		return tags.ClientReport{}, err
	}

	var report tags.ClientReport
	if json.Unmarshal(tags.Get(&response.UnknownTags, tags.Clients), &report) != nil {
		return tags.ClientReport{}, ErrNoList
	}
	return report, nil
}

// Gaps says in sentences which clients the list may lack.
func (l List) Gaps() (gaps []string) {
	if l.OnlyOwn {
		gaps = append(gaps, "only the clients of your own user are listed; the others need Describe on the cluster")
	}
	if l.HidesTopics {
		gaps = append(gaps, HiddenTopics)
	}
	return append(gaps, l.Faults()...)
}

// HiddenTopics is the gap of a list with HidesTopics.
const HiddenTopics = "topics that you may not describe are left out, with the findings about them"

// Forgotten says why a client that the caller looks for in vain may have been there all the same, or is "".
func (l List) Forgotten() string {
	if len(l.Young) == 0 {
		return ""
	}
	return nameBrokers(l.Young) + " started within the last hour, and the list has nothing from before"
}

// Faults is Gaps without what the caller may not see.
func (l List) Faults() (gaps []string) {
	if len(l.Silent) > 0 {
		gaps = append(gaps, "the list lacks the clients of "+nameBrokers(l.Silent)+", which did not respond")
	}
	if len(l.Outdated) > 0 {
		gaps = append(gaps, "the list lacks the clients of "+nameBrokers(l.Outdated)+", which sent none")
	}
	if len(l.Cut) > 0 {
		gaps = append(gaps, "the list is cut: within the last hour, "+nameBrokers(l.Cut)+" had no room for all clients and their topics")
	}
	return gaps
}

// nameBrokers returns "broker 1" or "brokers 1, 2".
func nameBrokers(ids []int32) string {
	words := make([]string, len(ids))
	for i, id := range ids {
		words[i] = strconv.Itoa(int(id))
	}
	if len(ids) == 1 {
		return "broker " + words[0]
	}
	return "brokers " + strings.Join(words, ", ")
}
