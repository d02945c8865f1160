package client

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file ends a subscription whose user was deleted or whose certificate was revoked. franz-go
// would fetch again for ever without a word, and in a group report the first rejection by a broker.

// lockoutInterval is the pause between two looks at whether a broker has rejected the client.
const lockoutInterval = 250 * time.Millisecond

// secure reports whether the client has TLS or a login of this package.
func (c *config) secure() bool { return c.tls != nil || c.login.mechanism != nil }

// aboutIdentity reports whether a broker has rejected who the client is.
func aboutIdentity(err error) bool {
	return errors.Is(err, ErrCredentials) || errors.Is(err, ErrClientCertificate)
}

// final reports whether the client has nothing else to show after a rejection, which may be nil.
// The next token may be valid, and a broker that starts may not have the provider's keys yet.
func (c *Client) final(e *SecurityError) bool {
	return e != nil && aboutIdentity(e) && (e.Kind != ErrCredentials || c.config.login.user != "")
}

// watchLockout calls end once the cluster no longer accepts the client.
func (c *Client) watchLockout(ctx context.Context, end func(*SecurityError)) {
	since := time.Now()
	every(ctx, lockoutInterval, func() {
		rejected, _ := c.config.connections.rejectedSince(since)
		if !c.final(rejected) {
			return
		}
		if rejected = c.lockout(ctx); rejected != nil && ctx.Err() == nil {
			end(rejected)
		}
		since = time.Now()
	})
}

// lockout connects to all brokers anew. It returns a final rejection unless one accepts the client:
// a single broker may have old metadata or a wrong CA file.
func (c *Client) lockout(ctx context.Context) *SecurityError {
	addresses := c.dialer.addresses()
	fresh, err := c.dialer.newClient(append(c.config.onlyProducerOptions(), kgo.SeedBrokers(addresses...))...)
	if err != nil {
		return nil
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	defer fresh.Close() // only this ends a login that waits
	type response struct {
		address string
		err     error
	}
	responses := make(chan response, len(addresses))
	for i, broker := range fresh.SeedBrokers() {
		asking.Go(func() {
			_, err := broker.Request(ctx, kmsg.NewPtrApiVersionsRequest())
			responses <- response{addresses[i], err}
		})
	}
	var rejected *SecurityError
	for range addresses {
		select {
		case <-ctx.Done():
			return nil
		case r := <-responses:
			if r.err == nil {
				return nil
			}
			if e := asRejection(r.err, r.address, c.config.login); c.final(e) {
				rejected = e
			}
		}
	}
	return rejected
}
