package ops

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// seedTimeout is how long an address may take to name its cluster.
const seedTimeout = 500 * time.Millisecond

// ClusterIDs returns the distinct ids of the clusters at the addresses with which a client was opened,
// sorted. It passes over an address that does not answer.
func ClusterIDs(ctx context.Context, client *kgo.Client) []string {
	ctx, cancel := context.WithTimeout(ctx, seedTimeout)
	defer cancel()

	seeds := client.SeedBrokers()
	ids := make([]string, len(seeds))
	var asking sync.WaitGroup
	for i, seed := range seeds {
		asking.Go(func() { ids[i] = clusterOf(ctx, seed) })
	}
	asking.Wait()

	ids = slices.DeleteFunc(ids, func(id string) bool { return id == "" })
	slices.Sort(ids)
	return slices.Compact(ids)
}

// clusterOf returns the id of a broker's cluster, or "" if it does not tell.
func clusterOf(ctx context.Context, broker *kgo.Broker) string {
	response, err := MetadataQuery{}.Ask(ctx, broker)
	if err != nil || response.ClusterID == nil {
		return ""
	}
	return *response.ClusterID
}
