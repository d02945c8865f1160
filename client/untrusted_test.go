package client_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
)

// TestRunOutlastsAnUntrustedCertificate: the operator replaces the certificate once the program has warned.
func TestRunOutlastsAnUntrustedCertificate(t *testing.T) {
	t.Parallel()
	var w warnings
	c := open(t, w.option())
	topic := newTopic(t, c, 1)
	numbers(t, c, topic, 3)

	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		if !w.has("no broker can be asked for metadata") {
			return nil, &tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}}
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}

	handled := 0
	count := func(context.Context, *client.Record) error {
		handled++
		return nil
	}

	err := c.Run(limited(t), count, client.Topics(topic), client.Until(client.End()), client.SubscribeKgo(kgo.Dialer(dial)))
	if err != nil || handled != 3 {
		t.Errorf("handled %d of 3: %v", handled, err)
	}
}
