package transfer

import (
	"context"
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// RevokedSerials returns the serial numbers of the certificates that the cluster has revoked. Kafka
// keeps no such list, and is not asked for it.
func (c *Cluster) RevokedSerials(ctx context.Context) (serials []string, _ error) {
	isMillrace, err := c.IsMillrace(ctx)
	if err != nil || !isMillrace {
		return nil, err
	}

	err = c.Do(ctx, "read the revoked certificates", func(ctx context.Context) (err error) {
		serials, err = c.Service().RevokedSerials(ctx)
		return err
	})
	return serials, err
}

// Revoke adds certificates to those that the cluster has revoked.
func (c *Cluster) Revoke(ctx context.Context, serials []string) error {
	err := c.Do(ctx, "revoke the certificates "+Some(serials), func(ctx context.Context) error {
		return c.Service().Revoke(ctx, serials...)
	})
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return AsError(err).Advise(RevokeRemedy(serials))
	}
	return err
}

// RevokeRemedy says how certificates get revoked on the target of a mirror.
func RevokeRemedy(serials []string) string {
	return "only a superuser may revoke, so make the mirror's user one on the target, or have one run there: millrace security revoke " +
		strings.Join(serials, " ")
}
