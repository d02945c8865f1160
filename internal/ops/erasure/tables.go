package erasure

import (
	"context"
	"encoding/base64"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
	"github.com/millrace/millrace/internal/ops/logreader"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// This file tells the state of the Iceberg tables from their connectors' reports.

// tableHolders returns a holder for each Iceberg connector that reads a topic of an erasure.
func (e *Eraser) tableHolders(ctx context.Context, number uint64) []Holder {
	ctx, cancel := context.WithTimeout(ctx, statusWait)
	defer cancel()

	list := func() ([]tags.ErasureListed, error) {
		answer, err := e.call(ctx, tags.ErasureRequest{List: true})
		return answer.Orders, err
	}

	holders, err := findTables(ctx, e.transport(), number, list)
	if err != nil {
		return []Holder{{Name: "tables", Progress: Pending, State: "cannot tell whether there are any: " + err.Error()}}
	}
	return holders
}

func findTables(ctx context.Context, cluster ops.Transport, number uint64, list func() ([]tags.ErasureListed, error)) (holders []Holder, _ error) {
	reports, err := connectorstatus.Read(ops.Optional(ctx), cluster)
	if err != nil {
		return nil, err
	}

	isOther := func(c connectorstatus.Connector) bool { return c.Type != connectorstatus.IcebergType }
	connectors := slices.DeleteFunc(reports.Connectors(time.Now()), isOther)
	if len(connectors) == 0 {
		return nil, nil
	}

	// The list is read after the reports, so it has each order that they name.
	orders, err := list()
	if err != nil {
		return nil, err
	}

	for _, c := range connectors {
		facts, isReached := factsOfTable(c, orders, number)
		if !isReached {
			continue
		}

		topics, err := logreader.ListTopics(ctx, cluster, c.Topics.Reads)
		if err != nil {
			return nil, err
		}
		facts.presentID = topicIDText(topics[0].ID)

		progress, state := facts.judge()
		holders = append(holders, Holder{Name: "table " + c.Name, Progress: progress, State: state})
	}
	return holders, nil
}

func topicIDText(id [16]byte) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// tableFacts is what the state of a table depends on.
type tableFacts struct {
	connectorstatus.Connector
	// orders begins with the erasure's last order for the table's topic, and has all later ones.
	orders []tags.ErasureListed
	// erasedID is the id that the topic had then, and presentID the one that it has now.
	erasedID, presentID string
}

// factsOfTable returns false if the erasure has no order for the connector's topic.
func factsOfTable(c connectorstatus.Connector, orders []tags.ErasureListed, number uint64) (tableFacts, bool) {
	for i, order := range slices.Backward(orders) {
		at := slices.Index(order.Topics, c.Topics.Reads)
		if order.Erasure == number && at >= 0 {
			return tableFacts{Connector: c, orders: orders[i:], erasedID: topicIDText(order.TopicIDs[at])}, true
		}
	}
	return tableFacts{}, false
}

// covers reports whether a table that has come to an order has come to the erasure's last one.
func (f tableFacts) covers(order uint64) bool {
	return slices.ContainsFunc(f.orders, func(o tags.ErasureListed) bool { return o.ID == order })
}

// judge returns a table's progress, and the same in words.
func (f tableFacts) judge() (Progress, string) {
	erased := f.Erased
	isDone := f.covers(erased.Done)
	isClean := f.covers(erased.Clean)
	isOfOtherTopic := erased.TopicID != "" && erased.TopicID != f.erasedID

	if isOfOtherTopic {
		// A table goes on with a later topic of the same name only once it has done the orders of the earlier one.
		isDone = erased.TopicID == f.presentID
		isClean = isDone && !erased.HasOldFiles
	}

	switch {
	case isClean:
		return Clean, "clean"
	case f.State != connectorstatus.Running && f.State != connectorstatus.Starting:
		return Pending, "not clean: its connector " + f.Obstacle()
	case erased.Obstacle != "":
		return Pending, "not clean: " + erased.Obstacle
	case isDone && !erased.ExpiresAt.IsZero():
		// The deletion takes a moment.
		by := erased.ExpiresAt.Add(2 * time.Minute).Truncate(time.Minute)
		return Expiring, "clean; older snapshots expire by " + by.UTC().Format(time.RFC3339)
	case isDone:
		return Pending, "not clean: its connector has yet to delete the old files"
	}
	return Pending, "not clean: its connector has yet to remove the rows"
}
