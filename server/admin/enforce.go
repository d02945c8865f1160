package admin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
)

// RequireRPCTLS makes all brokers reject plaintext between each other, for good and whatever their
// settings say. The cluster rejects that unless every broker is up and all links have TLS. With
// validateOnly it only checks.
func (s *Service) RequireRPCTLS(ctx context.Context, validateOnly bool) error {
	const op = "enforce TLS between brokers"
	if validateOnly {
		return s.checkMark(ctx, op, protocol.RPCTLSKey, protocol.RPCTLSRequired)
	}
	return s.alterMark(ctx, op, protocol.RPCTLSKey, kmsg.IncrementalAlterConfigOpSet, protocol.RPCTLSRequired)
}

// CheckAuthorizer returns the error that [Service.SetAuthorizer] would, and changes nothing.
func (s *Service) CheckAuthorizer(ctx context.Context, mode AuthorizerMode) error {
	return s.checkMark(ctx, "set the authorizer", protocol.AuthorizerKey, mode.String())
}

// checkMark asks a broker whether it would set a security mark.
func (s *Service) checkMark(ctx context.Context, op, key, value string) error {
	rejection, err := s.alterBroker(ctx, "", true, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Op: kmsg.IncrementalAlterConfigOpSet, Value: &value})
	switch {
	case err != nil:
		return failed(op, err)
	case rejection != nil:
		return rejected(op, "", rejection.ErrorCode, rejection.ErrorMessage)
	}
	return nil
}
