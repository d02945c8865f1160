package backup

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/schema/schemacopy"
	"github.com/millrace/millrace/internal/tools/transfer"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/admin"
)

// readState reads all of the cluster's metadata but its topics and schemas.
func (s *saver) readState(ctx context.Context) (archive.State, error) {
	versions, err := s.cluster.Versions(ctx)
	if err != nil {
		return archive.State{}, err
	}

	state := archive.State{Security: &archive.Security{Authorizer: metadata.AuthorizerOff.String()}}
	err = s.fillState(ctx, &state, versions)

	// What has been read gets its notes, also if the rest has failed.
	s.dropUnportable(state.ClusterSettings)
	if slices.ContainsFunc(state.Security.Users, lacksCredentials) {
		s.notef("this cluster does not hand out its users' credentials, so the backup has only their names")
	}
	return state, err
}

// fillState reads the parts of the state for which the cluster has the APIs.
func (s *saver) fillState(ctx context.Context, state *archive.State, versions *kmsg.ApiVersionsResponse) (err error) {
	if hasAPI(versions, kmsg.DescribeUserSCRAMCredentials, 0) {
		state.Security.Users, err = s.cluster.UsersWithCredentials(ctx)
		if err != nil {
			return err
		}
	}

	if hasAPI(versions, kmsg.DescribeACLs, 0) {
		if err := s.fillACLs(ctx, state.Security); err != nil {
			return err
		}
	} else {
		s.notef("this cluster has no API for ACLs, so the backup has none, and counts as unguarded")
	}

	if hasAPI(versions, kmsg.DescribeClientQuotas, 0) {
		state.Security.Quotas, err = s.readQuotas(ctx)
		if err != nil {
			return err
		}
	} else {
		s.notef("this cluster has no API for quotas, so the backup has none")
	}

	if hasAPI(versions, kmsg.ListConfigResources, 1) {
		state.GroupSettings, err = s.readGroupSettings(ctx)
		if err != nil {
			return err
		}
	}

	state.ClusterSettings, err = s.ownSettings(ctx, client.ClusterResource())
	return err
}

func hasAPI(versions *kmsg.ApiVersionsResponse, key kmsg.Key, version int16) bool {
	return slices.ContainsFunc(versions.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool {
		return k.ApiKey == int16(key) && k.MaxVersion >= version
	})
}

func lacksCredentials(u tags.StoredUser) bool { return len(u.Verifiers) == 0 }

// dropUnportable deletes the cluster's settings that another cluster cannot use.
func (s *saver) dropUnportable(settings map[string]string) {
	for _, key := range sortedKeys(settings) {
		if !configs.IsPortable(key) {
			delete(settings, key)
			s.notef("the cluster's setting %s is not backed up: it belongs to these brokers, or has no effect in Millrace", key)
		}
	}
}

// fillACLs reads the ACLs, the members of their groups, and whether the ACLs are enforced.
func (s *saver) fillACLs(ctx context.Context, security *archive.Security) error {
	var acls []admin.ACL
	err := s.cluster.Do(ctx, "read the ACLs", func(ctx context.Context) (err error) {
		acls, err = s.cluster.Service().ACLs(ctx, admin.ACLFilter{})
		return err
	})
	hasAuthorizer := !errors.Is(err, kerr.SecurityDisabled)
	if err != nil && hasAuthorizer {
		return err
	}
	for _, acl := range acls {
		security.ACLs = append(security.ACLs, archivedACL(acl))
	}

	groups, err := s.cluster.ReadGroups(ctx)
	if err != nil {
		return err
	}
	security.SetMemberOf(groups.MemberOf)
	security.GroupsComplete = groups.Complete

	status, err := s.brokerStatus(ctx)
	if err != nil {
		return err
	}
	switch {
	case status != nil && status.Security != nil:
		security.Authorizer = status.Security.Authorizer
	case hasAuthorizer:
		// Kafka names no mode, and enforces its ACLs if it has an authorizer.
		security.Authorizer = metadata.AuthorizerEnforce.String()
	}
	return nil
}

func (s *saver) readQuotas(ctx context.Context) (all []archive.Quota, _ error) {
	var quotas []admin.Quota
	err := s.cluster.Do(ctx, "read the quotas", func(ctx context.Context) (err error) {
		quotas, err = s.cluster.Service().Quotas(ctx, nil)
		return err
	})

	for _, q := range quotas {
		all = append(all, archive.Quota{Entity: q.Entity, Values: q.Values})
	}
	return all, err
}

func archivedACL(acl admin.ACL) archive.ACL {
	return archive.ACL{
		Principal:    acl.Principal,
		Host:         acl.Host,
		Deny:         acl.Deny,
		Operation:    int8(acl.Operation),
		ResourceType: int8(acl.ResourceType),
		Resource:     acl.Resource,
		Prefixed:     acl.Prefixed,
	}
}

// readGroupSettings returns the settings of all groups that have any.
func (s *saver) readGroupSettings(ctx context.Context) (map[string]map[string]string, error) {
	var names []string
	err := s.cluster.Do(ctx, "list the groups that have settings", func(ctx context.Context) error {
		request := kmsg.ListConfigResourcesRequest{ResourceTypes: []int8{int8(kmsg.ConfigResourceTypeGroupConfig)}}
		response, err := request.RequestWith(ctx, s.cluster.Kgo())
		if err != nil {
			return err
		}

		for _, r := range response.ConfigResources {
			names = append(names, r.Name)
		}
		return kerr.ErrorForCode(response.ErrorCode)
	})
	if err != nil {
		return nil, err
	}
	return s.settingsOfGroups(ctx, names)
}

// readQueueSettings returns the settings of the share groups that have offsets.
func (s *saver) readQueueSettings(ctx context.Context, groups map[string]*transfer.GroupOffsets) (map[string]map[string]string, error) {
	var names []string
	for name, g := range groups {
		if g.Share && len(g.Commits) > 0 {
			names = append(names, name)
		}
	}
	return s.settingsOfGroups(ctx, names)
}

func (s *saver) settingsOfGroups(ctx context.Context, names []string) (map[string]map[string]string, error) {
	all := map[string]map[string]string{}
	for _, name := range names {
		settings, err := s.ownSettings(ctx, client.GroupResource(name))
		if err != nil {
			return nil, err
		}
		all[name] = settings
	}
	return all, nil
}

// readSchemas returns the registry, or nil if the backup has none.
func (s *saver) readSchemas(ctx context.Context) (*schemas.Dump, error) {
	has, err := s.cluster.IsMillrace(ctx)
	if err != nil {
		return nil, err
	}
	if !has || s.noSchemas {
		return nil, nil
	}

	dump, err := s.cluster.ReadSchemas(ctx)
	if err != nil {
		return nil, err
	}
	if dump != nil && dump.Hidden > 0 {
		s.note(schemacopy.HiddenNote(dump))
	}
	return dump, nil
}
