package topics

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
)

// Ensure returns an internal topic, and creates it if there is none. TOPIC_ALREADY_EXISTS means
// that a client's topic has the name, which lasts until an operator deletes it.
func (c *Creator) Ensure(ctx context.Context, i *Internal) (*metadata.Topic, *apierror.Error) {
	t, own := i.Find(c.deps.Meta.View())
	if own {
		return t, nil
	}
	if t != nil && i.ifTaken == leave {
		return nil, i.taken()
	}
	if i.created == atStart { // a broker that starts may not know all others
		if f := c.deps.CatchUp(ctx, catchUpWait); f != nil {
			return nil, f
		}
	}
	if t != nil {
		if f := c.deleteForeign(ctx, t); f != nil {
			return nil, f
		}
	}
	partitions, factor := i.size(c.deps.Configs.Static())
	t, f := c.once(ctx, &Spec{Name: i.name, Partitions: partitions, Factor: factor, Configs: i.configs(), Internal: i})
	if f == nil && !IsInternal(t) {
		return nil, i.taken()
	}
	return t, f
}

// taken returns the error for a client's topic that has the name.
func (i *Internal) taken() *apierror.Error {
	if i.ifTaken == replace { // another broker has deleted it, and this one lags
		return apierror.New(kerr.LeaderNotAvailable, "")
	}
	return apierror.New(kerr.TopicAlreadyExists, "a client has created a topic named "+i.name+", the name that "+i.user+" needs: "+
		"copy what you need from it, then run: millrace topic delete "+i.name)
}

// Ensurer returns Ensure for one topic, for the component that uses it.
func (c *Creator) Ensurer(i *Internal) func(context.Context) (*metadata.Topic, *apierror.Error) {
	return func(ctx context.Context) (*metadata.Topic, *apierror.Error) { return c.Ensure(ctx, i) }
}

// EnsureOrWarn is Ensure, and logs a failure. Most clients hide the error and look for their
// coordinator forever.
func (c *Creator) EnsureOrWarn(ctx context.Context, i *Internal) (*metadata.Topic, *apierror.Error) {
	t, f := c.Ensure(ctx, i)
	if f != nil && ctx.Err() == nil { // otherwise the client has disconnected or the broker is stopping
		c.warn(i, f)
	}
	return t, f
}

// warn logs, at a limited rate, why an internal topic cannot be created.
func (c *Creator) warn(i *Internal, failure *apierror.Error) {
	if failure.Code == kerr.LeaderNotAvailable.Code {
		return // another request is creating it, or the metadata group has no leader and logs that itself
	}
	now := time.Now()
	c.mu.Lock()
	due := now.Sub(c.warned[i.name]) >= offsetsWarning
	if due {
		c.warned[i.name] = now
	}
	c.mu.Unlock()
	if due {
		c.deps.Logger.Warn("no "+i.serves+" can be served, since their topic cannot be created", "topic", i.name, "err", failure)
	}
}
