package probe

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/replication/metadata"
)

// UpgradeBrokerOutput is a broker in the JSON of cluster upgrade status.
type UpgradeBrokerOutput struct {
	Node int32 `json:"node"`
	Up   bool  `json:"up"`
	// Version and MaxLevel are those with which a broker that is away last registered. They are
	// empty and 0 if no broker that is up can tell.
	Version   string         `json:"version"`
	MaxLevel  metadata.Level `json:"max_level"`
	Confirmed bool           `json:"confirmed"` // it has confirmed the finalized upgrade
}

// statusTag is the tagged field of DescribeCluster in which a broker sends its status as JSON.
const statusTag uint32 = 10_000

// FirstRelease is the only version that sends no status.
const FirstRelease = "0.1.0"

// LevelReport is the part of a broker's status that is about levels.
type LevelReport struct {
	Version     string                `json:"version"`
	Level       metadata.Level        `json:"level"`
	TargetLevel metadata.Level        `json:"target_level"`
	MaxLevel    metadata.Level        `json:"max_level"`
	Brokers     []UpgradeBrokerOutput `json:"brokers"` // as they last registered
}

// AskLevels returns the report of every registered broker, or nil for one that does not respond.
// It needs no metadata quorum.
func AskLevels(ctx context.Context, c *client.Client) (map[int32]*LevelReport, error) {
	base := metadata.BaseLevel
	return AskEach(ctx, c, LevelReport{Version: FirstRelease, Level: base, TargetLevel: base, MaxLevel: base})
}

// AskEach asks all brokers that are up for their status, at once, and decodes each into a copy of
// blank. The result has nil for the others. A denial is an error, or it would look like a broker of
// the first release.
func AskEach[T any](ctx context.Context, c *client.Client, blank T) (map[int32]*T, error) {
	brokers, err := app.Service(c).Brokers(ctx)
	if err != nil {
		return nil, app.ExplainAdmin(ctx, c, err)
	}
	probing, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	reports := map[int32]*T{}
	var denial error
	var mu sync.Mutex
	var probes sync.WaitGroup
	for _, b := range brokers {
		probes.Go(func() {
			report, err := blank, client.ErrUnreachable
			if b.Up {
				err = askStatus(probing, c, b.ID, &report)
			}
			mu.Lock()
			defer mu.Unlock()
			if reports[b.ID] = nil; err == nil {
				reports[b.ID] = &report
			} else if errors.Is(err, client.ErrDenied) {
				denial = err
			}
		})
	}
	if probes.Wait(); denial != nil {
		return nil, fmt.Errorf("ask for the brokers' status: %w", denial)
	}
	for _, report := range reports {
		if report != nil {
			return reports, nil
		}
	}
	return nil, fmt.Errorf("no broker responds at its advertised address: %w", client.ErrUnreachable)
}

// askStatus decodes a broker's status into report, which stays as it is if the broker sends none.
func askStatus(ctx context.Context, c *client.Client, node int32, report any) error {
	request := kmsg.NewPtrDescribeClusterRequest()
	request.UnknownTags.Set(statusTag, nil)
	response, err := request.RequestWith(ctx, c.Kgo().Broker(int(node)))
	if err != nil {
		return err
	}
	if denied := kerr.ClusterAuthorizationFailed; response.ErrorCode == denied.Code {
		return &client.KafkaError{Code: denied.Code, Name: denied.Message, Message: *cmp.Or(response.ErrorMessage, &denied.Description), Partition: -1}
	}
	response.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == statusTag {
			err = json.Unmarshal(value, report)
		}
	})
	return err
}

// NameBrokers returns "broker 1" or "brokers 1, 2".
func NameBrokers(nodes []int32) string {
	return app.Plural(len(nodes), "broker ", "brokers ") + strings.ReplaceAll(app.Join(nodes), ",", ", ")
}
