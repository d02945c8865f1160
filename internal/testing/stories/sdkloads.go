package stories

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"strconv"
	"syscall"

	sdk "github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops/simnet"
	"github.com/millrace/millrace/internal/testing/stories/clients"
	"github.com/millrace/millrace/internal/testing/transporttest"
)

// This file has what the loads of projection.go and repeats.go share.

// openSDK returns a client of the brokers that are in service now. It waits for them during an outage.
func (p *player) openSDK(ctx context.Context, dial clients.Dial, options ...sdk.Option) (*sdk.Client, error) {
	dialSocket := clients.Dial(func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := dial(ctx, address)
		if err != nil {
			return nil, err
		}
		return socketConn{conn}, nil
	})

	options = append(options, sdk.WithWaitForBrokers(), sdk.WithKgo(simnet.On(dialSocket.ForKgo())), sdk.WithLogger(slog.New(slog.DiscardHandler)))
	return sdk.Open(ctx, p.bootstrap(), options...)
}

// A socketConn reports a reset of the network in memory as a socket does. The SDK tells by an error's type
// whether to go on, and these loads judge it by that.
type socketConn struct{ net.Conn }

// Read implements net.Conn.
func (c socketConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	return n, asSocketError("read", err)
}

// Write implements net.Conn.
func (c socketConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	return n, asSocketError("write", err)
}

func asSocketError(operation string, err error) error {
	if !errors.Is(err, transporttest.ErrReset) {
		return err
	}
	return &net.OpError{Op: operation, Net: "tcp", Err: os.NewSyscallError(operation, syscall.ECONNRESET)}
}

// createLastingTopic creates a load's topic that keeps all records, and gains replicas as the cluster grows.
func (p *player) createLastingTopic(ctx context.Context, topic string, partitions int, settings ...string) error {
	p.locked(func(w *world) { w.grows[topic] = true })

	args := []string{"topic", "create", topic, "-p", strconv.Itoa(partitions), "-c", "retention.ms=-1"}
	for _, setting := range settings {
		args = append(args, "-c", setting)
	}

	_, err := p.run(ctx, commandTimeout, args...)
	if err != nil {
		return err
	}
	return p.awaitSeen(ctx, topic)
}

// readCommitted calls visit for each committed record that a topic has now.
func readCommitted(ctx context.Context, c *sdk.Client, topic string, visit func(*sdk.Record) error) error {
	subscription, err := c.Subscribe(ctx, sdk.Topics(topic), sdk.From(sdk.Start()), sdk.Until(sdk.End()))
	if err != nil {
		return err
	}
	defer subscription.Close()

	for record, err := range subscription.Records(ctx) {
		if err != nil {
			return err
		}

		err = visit(record)
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}
