package iceberg

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/connector"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/columns"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/follow"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/rows"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/source"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/table"
	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
)

const registryTimeout = 10 * time.Second

// opened is all that a writer begins with.
type opened struct {
	// table is nil while the location is empty.
	table     *table.Table
	converter *rows.Converter
	position  table.Position
	// follower is nil unless the table follows a captured one.
	follower *follow.Follower

	// firstOrders are those that orderReader has returned before any record was read. Only a writer has them.
	firstOrders []source.Order
	orderReader *source.OrderReader
}

// inspect checks that the location, the schemas and the topic go together, and changes nothing. If only the
// topic is missing, the result has a converter.
func (c *iceberg) inspect(ctx context.Context, env *connector.Env, cluster *client.Client) (found opened, err error) {
	found.table, err = c.openTable(ctx, env)
	if err != nil {
		return found, err
	}

	found.follower, err = c.newFollower(env, cluster, found.table)
	if err != nil {
		return found, err
	}

	found.converter, err = c.newConverter(ctx, env, cluster, found.table, found.follower)
	if err != nil {
		return found, err
	}

	topic, err := source.Describe(ctx, cluster, c.topic)
	if err != nil {
		return found, err
	}
	env.ClearWarning(missingTopicWarning)

	if found.table == nil {
		found.position, err = source.Start(ctx, cluster, topic)
	} else {
		found.position, err = source.Resume(ctx, cluster, topic, found.table.Position(), c.topicID)
	}
	return found, err
}

// openForWriting is inspect, after which it reads the topic's orders, tests the store, and creates the table or
// repairs its hint.
func (c *iceberg) openForWriting(ctx context.Context, env *connector.Env, cluster *client.Client) (opened, error) {
	found, err := c.inspect(ctx, env, cluster)
	if c.holdsFormerTopic(found, err) {
		if err := c.eraseFormerTopic(ctx, env, cluster, found.table); err != nil {
			return found, err
		}
		found.position = found.table.Position().In(found.position.Topic, found.position.TopicID)
	}
	if err != nil {
		return found, err
	}

	found.orderReader = &source.OrderReader{Cluster: cluster, TopicID: found.position.TopicID}
	found.firstOrders, err = found.orderReader.Next(ctx)
	if err != nil {
		return found, err
	}

	if !c.isWritable {
		if err := table.CheckWritable(ctx, c.store); err != nil {
			return found, err
		}
		c.isWritable = true
	}

	if found.table == nil {
		if found.follower != nil {
			found.position = follow.Start(found.position, time.Now())
		}

		env.Log.Info("creating the table", "location", c.canonicalLocation)
		found.table, err = table.Create(ctx, c.tableOptions(), found.converter.Schema(), found.position)
	} else {
		err = found.table.RepairHint(ctx)
	}
	if err != nil {
		return found, err
	}

	env.NotePosition(c.canonicalLocation)
	return found, nil
}

// holdsFormerTopic reports whether the results of inspect show a table whose topic is gone, or is followed by a copy.
func (c *iceberg) holdsFormerTopic(found opened, err error) bool {
	if found.table == nil {
		return false
	}

	stored := found.table.Position()
	if err == nil {
		return stored.TopicID != found.position.TopicID
	}

	isGone := errors.Is(err, source.ErrCreatedAgain) || errors.As(err, new(source.MissingTopicError))
	return isGone && stored.Topic == c.topic
}

func (c *iceberg) tableOptions() table.Options {
	return table.Options{Store: c.store, Retention: c.retention, Now: time.Now}
}

// openTable returns nil if the location is empty, and may get a new table.
func (c *iceberg) openTable(ctx context.Context, env *connector.Env) (*table.Table, error) {
	if c.store == nil {
		s, err := store.Open(c.location, c.storeOptions())
		if err != nil {
			return nil, err
		}
		c.store = s
	}

	found, err := table.Open(ctx, c.tableOptions())
	if !errors.Is(err, table.ErrNoTable) {
		return found, err
	}

	if env.PositionIn() == c.canonicalLocation {
		// A new table would lack what the topic has deleted since, and might lie on the wrong disk.
		return nil, fmt.Errorf("the connector has had a table at %s, and this instance finds none; mount it on each machine that runs an instance, "+
			"or, for a new table, stop them all and run: millrace connector delete %s", c.canonicalLocation, c.name)
	}
	return nil, nil
}

// forReaders returns the location at which readers open a table, which is nil if it is yet to be created.
func (c *iceberg) forReaders(t *table.Table) string {
	if t == nil {
		return store.ForReaders(c.store)
	}
	return t.ForReaders()
}

// newConverter returns a converter for a table, which is nil if it is yet to be created.
func (c *iceberg) newConverter(ctx context.Context, env *connector.Env, cluster *client.Client, t *table.Table, follower *follow.Follower) (*rows.Converter, error) {
	registry, err := c.registry(env, cluster)
	if err != nil {
		return nil, err
	}

	var current *columns.Schema
	if t != nil {
		current = t.Schema()
	}

	options := rows.Options{Topic: c.topic, Registry: registry, Columns: c.columns, Warn: env.Warn}
	if follower != nil {
		// The view knows which column has a field's values, so a column with another name is only news.
		options.Warn = env.Note
		options.ReaderAt = follower.ReaderAt
	}

	converter, err := rows.NewConverter(ctx, current, options)
	if errors.As(err, new(rows.MissingSubjectError)) && c.beginsWithSchemaID(ctx, cluster) {
		// Its producers name their subjects otherwise, as after each event type. The records bring the columns.
		return rows.NewConverter(ctx, rows.EmptySchema(), options)
	}
	return converter, err
}

// beginsWithSchemaID reports whether the topic's first value can be read now, and names a schema.
func (c *iceberg) beginsWithSchemaID(ctx context.Context, cluster *client.Client) bool {
	topic, err := source.Describe(ctx, cluster, c.topic)
	if err != nil {
		return false
	}

	first, _ := source.FirstValue(ctx, cluster, table.Position{Topic: topic.Name, TopicID: topic.ID})
	if first == nil {
		return false
	}

	_, _, err = schemas.Split(schemas.Value.In(first))
	return err == nil
}

// registry returns nil for plain JSON.
func (c *iceberg) registry(env *connector.Env, cluster *client.Client) (schemaclient.Client, error) {
	switch {
	case c.format == formatJSON:
		return nil, nil
	case c.registryURL == nil:
		return env.Registry(cluster).Within(registryTimeout), nil
	case c.registryPasswordFile == nil:
		return otherRegistry(c.registryURL), nil
	}

	password, err := connector.OpenSecret(env, c.registryPasswordFile, func(text string) (string, error) { return text, nil })
	if err != nil {
		return nil, err
	}

	return func(ctx context.Context, request schemas.Request) (schemas.Response, error) {
		withLogin := *c.registryURL
		withLogin.User = url.UserPassword(withLogin.User.Username(), password.Value())
		return otherRegistry(&withLogin)(ctx, request)
	}, nil
}

// otherRegistry returns the client of a registry at a URL. Its errors have nothing of that URL but the host.
func otherRegistry(base *url.URL) schemaclient.Client {
	send := schemaclient.OverHTTP(http.DefaultClient, base).Within(registryTimeout)

	return func(ctx context.Context, request schemas.Request) (schemas.Response, error) {
		response, err := send(ctx, request)
		if failure, ok := errors.AsType[*url.Error](err); ok {
			// This quotes the user and the path, either of which may be a token.
			failure.URL = base.Host
		}

		if response.Status == http.StatusUnauthorized {
			// The explanation of a refused login may repeat the login.
			response.Body = []byte(`{"error_code": 401, "message": "Unauthorized"}`)
		}
		return response, err
	}
}
