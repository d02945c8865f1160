package mirror

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
)

// readState reads all of the source's metadata but its topics, as far as the source has the APIs.
func (m *Mirror) readState(ctx context.Context) (s archive.State, err error) {
	versions, err := m.source.versions(ctx)
	if err != nil {
		return s, err
	}
	has := func(key kmsg.Key, version int16) bool {
		return slices.ContainsFunc(versions.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == int16(key) && k.MaxVersion >= version })
	}
	s.Security = &archive.Security{Authorizer: metadata.AuthorizerOff.String()}
	if has(kmsg.DescribeUserSCRAMCredentials, 0) {
		s.Security.Users, err = m.source.storedUsers(ctx)
	}
	if err == nil && has(kmsg.DescribeACLs, 0) && has(kmsg.DescribeClientQuotas, 0) {
		err = m.source.addAccess(ctx, s.Security)
	}
	if err == nil && has(kmsg.ListConfigResources, 1) {
		s.GroupSettings, err = m.source.groupSettings(ctx)
	}
	if err == nil {
		s.ClusterSettings, err = m.source.ownSettings(ctx, client.ClusterResource())
	}
	for _, key := range sortedKeys(s.ClusterSettings) {
		if !configs.IsPortable(key) {
			delete(s.ClusterSettings, key)
			m.notef("the cluster's setting %s is not backed up: it belongs to these brokers, or has no effect in Millrace", key)
		}
	}
	if slices.ContainsFunc(s.Security.Users, func(u tags.StoredUser) bool { return len(u.Verifiers) == 0 }) {
		m.notef("this cluster does not hand out its users' credentials, so the backup has only their names")
	}
	return s, err
}

// ownSettings returns the keys that are set on a group, or for the whole cluster.
func (c *cluster) ownSettings(ctx context.Context, r client.Resource) (map[string]string, error) {
	own, source := map[string]string{}, client.SourceGroup
	if r == client.ClusterResource() {
		source = client.SourceCluster
	}
	return own, c.do(ctx, "read the settings of the "+r.String(), func(ctx context.Context) error {
		settings, err := c.Admin().DescribeConfigs(ctx, r)
		for _, s := range settings {
			if s.Source == source {
				own[s.Key] = s.Value
			}
		}
		return err
	})
}

func (c *cluster) groupSettings(ctx context.Context) (map[string]map[string]string, error) {
	all := map[string]map[string]string{}
	err := c.do(ctx, "list the groups that have settings", func(ctx context.Context) error {
		request := kmsg.ListConfigResourcesRequest{ResourceTypes: []int8{int8(kmsg.ConfigResourceTypeGroupConfig)}}
		response, err := request.RequestWith(ctx, c.Kgo())
		if err != nil {
			return err
		}
		for _, r := range response.ConfigResources {
			all[r.Name] = nil
		}
		return kerr.ErrorForCode(response.ErrorCode)
	})
	for name := range all {
		if err == nil {
			all[name], err = c.ownSettings(ctx, client.GroupResource(name))
		}
	}
	return all, err
}

func (c *cluster) storedUsers(ctx context.Context) (users []tags.StoredUser, err error) {
	err = c.do(ctx, "read the users", func(ctx context.Context) error {
		var request kmsg.DescribeUserSCRAMCredentialsRequest
		request.UnknownTags.Set(tags.Verifiers, nil)
		response, err := request.RequestWith(ctx, c.Kgo())
		if err != nil {
			return err
		}
		users, err = nil, rejection(kerr.ErrorForCode(response.ErrorCode), *cmp.Or(response.ErrorMessage, new("")))
		for _, r := range response.Results {
			u := tags.StoredUser{Name: r.User, Superuser: tags.Has(&r.UnknownTags, tags.Superuser)}
			if field := tags.Get(&r.UnknownTags, tags.Verifiers); field != nil {
				err = cmp.Or(err, json.Unmarshal(field, &u.Verifiers))
			}
			users = append(users, u)
		}
		return err
	})
	if errors.Is(err, kerr.UnsupportedVersion) { // below the cluster level of users
		return nil, nil
	}
	return users, err
}

// status is nil for Kafka.
func (c *cluster) status(ctx context.Context) (status *tags.BrokerStatus, err error) {
	err = c.do(ctx, "read the broker's status", func(ctx context.Context) (err error) {
		status, _, err = ops.Status(ctx, c.Kgo())
		return err
	})
	return status, err
}

func (c *cluster) addAccess(ctx context.Context, s *archive.Security) error {
	a, err := c.readAccess(ctx, "")
	if err != nil {
		return err
	}
	for _, acl := range a.acls {
		s.ACLs = append(s.ACLs, archive.ACL{Principal: acl.Principal, Host: acl.Host, Deny: acl.Deny, Operation: int8(acl.Operation),
			ResourceType: int8(acl.ResourceType), Resource: acl.Resource, Prefixed: acl.Prefixed})
	}
	for _, entity := range sortedKeys(a.quotas) {
		s.Quotas = append(s.Quotas, archive.Quota{Entity: a.quotas[entity].Entity, Values: a.quotas[entity].Values})
	}
	status, err := c.status(ctx)
	if status != nil && status.Security != nil {
		s.Authorizer = status.Security.Authorizer
	} else if !a.noAuthorizer {
		s.Authorizer = metadata.AuthorizerEnforce.String()
	}
	return err
}
