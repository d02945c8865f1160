package admin

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
)

// Switches returns the cluster's security switches. A broker that was started with stricter
// settings goes by those.
func (s *Service) Switches(ctx context.Context) (Switches, error) {
	values, err := s.clusterWide(ctx, protocol.AuthorizerKey, protocol.RPCTLSKey)
	switches := metadata.Switches{RPCTLSRequired: values[protocol.RPCTLSKey] == protocol.RPCTLSRequired}
	if mode, set := values[protocol.AuthorizerKey]; set {
		err = switches.Authorizer.UnmarshalText([]byte(mode))
	}
	return switches, err
}

// SetAuthorizer sets what all brokers do with ACLs, and returns once the reachable ones follow it.
// They reject [AuthorizerEnforce] while there is no superuser.
func (s *Service) SetAuthorizer(ctx context.Context, mode AuthorizerMode) error {
	return s.alterMark(ctx, "set the authorizer", protocol.AuthorizerKey, kmsg.IncrementalAlterConfigOpSet, mode.String())
}

// RevokedSerials returns the serial numbers of the revoked certificates, in lower-case hexadecimal.
func (s *Service) RevokedSerials(ctx context.Context) ([]string, error) {
	values, err := s.clusterWide(ctx, protocol.RevokedKey)
	if serials := values[protocol.RevokedKey]; serials != "" {
		return strings.Split(serials, ","), nil
	}
	return nil, err
}

// Revoke makes all brokers reject the certificates with these serial numbers, and close their
// connections. [metadata.ParseSerial] says how they may be spelled.
func (s *Service) Revoke(ctx context.Context, serials ...string) error {
	return s.alterMark(ctx, "revoke certificates", protocol.RevokedKey, kmsg.IncrementalAlterConfigOpAppend, strings.Join(serials, ","))
}

// Unrevoke takes serial numbers off the list of revoked certificates.
func (s *Service) Unrevoke(ctx context.Context, serials ...string) error {
	return s.alterMark(ctx, "unrevoke certificates", protocol.RevokedKey, kmsg.IncrementalAlterConfigOpSubtract, strings.Join(serials, ","))
}

// alterMark edits one security mark of the cluster.
func (s *Service) alterMark(ctx context.Context, op, key string, how kmsg.IncrementalAlterConfigOp, value string) error {
	rejection, err := s.alterBroker(ctx, "", false, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Op: how, Value: &value})
	switch {
	case err != nil:
		return failed(op, err)
	case rejection != nil:
		return rejected(op, "", rejection.ErrorCode, rejection.ErrorMessage)
	}
	return nil
}

// clusterWide returns those of the keys that are set for all brokers.
func (s *Service) clusterWide(ctx context.Context, keys ...string) (map[string]string, error) {
	const op = "describe the cluster's configuration"
	brokers, _, err := s.describeCluster(ctx)
	if err != nil {
		return nil, err
	}
	// The broker without a name stands for all.
	described, err := ops.ConfigsQuery{Kind: kmsg.ConfigResourceTypeBroker, Names: []string{""}, Keys: keys}.Ask(ctx, s.toAnyOf(brokers))
	if err != nil {
		return nil, failed(op, err)
	}
	values := map[string]string{}
	for _, r := range described {
		if r.ErrorCode != 0 {
			return nil, rejected(op, "", r.ErrorCode, r.ErrorMessage)
		}
		for _, c := range r.Configs {
			if c.Value != nil {
				values[c.Name] = *c.Value
			}
		}
	}
	return values, nil
}

// features returns the levels of the cluster's finalized features.
func (s *Service) features(ctx context.Context) (map[string]metadata.Level, error) {
	request := kmsg.NewPtrApiVersionsRequest()
	request.ClientSoftwareName, request.ClientSoftwareVersion = "millrace", "admin"
	response, err := request.RequestWith(ctx, s.routed())
	if err != nil {
		return nil, err
	}
	levels := map[string]metadata.Level{}
	for _, f := range response.FinalizedFeatures {
		levels[f.Name] = metadata.Level(f.MaxVersionLevel)
	}
	return levels, kerr.ErrorForCode(response.ErrorCode)
}
