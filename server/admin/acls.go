package admin

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

// ACL allows or denies a principal one operation on resources.
type ACL struct {
	// Principal is such as "User:alice" or "Group:staff", or "User:*" for everybody.
	Principal string `json:"principal"`
	// Host is the client's IP address. Empty and "*" stand for all. Apache Kafka matches an IPv6 address
	// only if it has all eight groups, as in 2001:db8:0:0:0:0:0:1.
	Host string `json:"host"`
	// Deny makes the ACL deny the operation, which wins over every allow.
	Deny bool `json:"deny"`
	// Operation is such as Read, Write or All.
	Operation kmsg.ACLOperation `json:"operation"`
	// ResourceType is that of a topic, a group, a transactional id or the cluster.
	ResourceType kmsg.ACLResourceType `json:"resource_type"`
	// Resource is a name, or "*" for all of the type. The cluster needs none.
	Resource string `json:"resource"`
	// Prefixed makes the ACL match every name that begins with Resource.
	Prefixed bool `json:"prefixed"`
}

// String returns the ACL as one line, such as `allow User:alice Read on topic "orders"`.
func (a ACL) String() string { return acl.Format(a.stored()) }

// Validate returns why a broker would reject the ACL, or nil.
func (a ACL) Validate() error { return acl.Validate(a.stored()) }

// Filter returns the filter that selects only this ACL.
func (a ACL) Filter() ACLFilter {
	s := a.stored()
	return ACLFilter{Principal: s.Principal, Host: s.Host, Permission: kmsg.ACLPermissionType(s.Permission), Operation: a.Operation,
		ResourceType: a.ResourceType, Resource: s.Resource, Pattern: kmsg.ACLResourcePatternType(s.PatternType)}
}

// stored returns the ACL with Kafka's numbers, and with its defaults filled in.
func (a ACL) stored() metadata.ACL {
	s := metadata.ACL{ResourceType: int8(a.ResourceType), PatternType: int8(kmsg.ACLResourcePatternTypeLiteral), Resource: a.Resource,
		Principal: a.Principal, Host: cmp.Or(a.Host, acl.Wildcard), Operation: int8(a.Operation), Permission: int8(kmsg.ACLPermissionTypeAllow)}
	if a.ResourceType == acl.Cluster {
		s.Resource = cmp.Or(s.Resource, acl.ClusterName)
	}
	if a.Prefixed {
		s.PatternType = int8(kmsg.ACLResourcePatternTypePrefixed)
	}
	if a.Deny {
		s.Permission = int8(kmsg.ACLPermissionTypeDeny)
	}
	return s
}

func aclOf(s metadata.ACL) ACL {
	return ACL{Principal: s.Principal, Host: s.Host, Deny: s.Permission == int8(kmsg.ACLPermissionTypeDeny), Operation: kmsg.ACLOperation(s.Operation),
		ResourceType: kmsg.ACLResourceType(s.ResourceType), Resource: s.Resource, Prefixed: s.PatternType == int8(kmsg.ACLResourcePatternTypePrefixed)}
}

func sortACLs(all []ACL) []ACL {
	slices.SortFunc(all, func(a, b ACL) int { return acl.Compare(a.stored(), b.stored()) })
	return slices.Compact(all)
}

// ACLFilter selects ACLs. A field with its zero value matches all, so the zero ACLFilter selects
// every ACL. Texts are compared as they are: "*" selects only the ACLs that have "*".
type ACLFilter struct {
	// Principal and Host are as in an ACL.
	Principal, Host string
	// Permission is allow or deny.
	Permission kmsg.ACLPermissionType
	// Operation, ResourceType and Resource are as in an ACL.
	Operation    kmsg.ACLOperation
	ResourceType kmsg.ACLResourceType
	Resource     string
	// Pattern is literal or prefixed; or match, for all ACLs that apply to the name in Resource.
	Pattern kmsg.ACLResourcePatternType
}

func (f ACLFilter) onWire() kmsg.DeleteACLsRequestFilter {
	orNil := func(text string) *string {
		if text == "" {
			return nil
		}
		return &text
	}
	return kmsg.DeleteACLsRequestFilter{ResourceType: cmp.Or(f.ResourceType, kmsg.ACLResourceTypeAny), ResourceName: orNil(f.Resource),
		ResourcePatternType: cmp.Or(f.Pattern, kmsg.ACLResourcePatternTypeAny), Principal: orNil(f.Principal), Host: orNil(f.Host),
		Operation: cmp.Or(f.Operation, kmsg.ACLOperationAny), PermissionType: cmp.Or(f.Permission, kmsg.ACLPermissionTypeAny)}
}

func (f ACLFilter) describeRequest() *kmsg.DescribeACLsRequest {
	w := f.onWire()
	return &kmsg.DescribeACLsRequest{ResourceType: w.ResourceType, ResourceName: w.ResourceName, ResourcePatternType: w.ResourcePatternType,
		Principal: w.Principal, Host: w.Host, Operation: w.Operation, PermissionType: w.PermissionType}
}

// ACLs returns the ACLs that a filter selects, sorted by resource.
func (s *Service) ACLs(ctx context.Context, filter ACLFilter) (found []ACL, err error) {
	resp, err := s.describeACLs(ctx, "list ACLs", s.routed(), filter.describeRequest())
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			found = append(found, aclOf(metadata.ACL{ResourceType: int8(r.ResourceType), PatternType: int8(r.ResourcePatternType), Resource: r.ResourceName,
				Principal: a.Principal, Host: a.Host, Operation: int8(a.Operation), Permission: int8(a.PermissionType)}))
		}
	}
	return sortACLs(found), nil
}

func (s *Service) describeACLs(ctx context.Context, op string, send sendFunc, req *kmsg.DescribeACLsRequest) (*kmsg.DescribeACLsResponse, error) {
	resp, err := req.RequestWith(ctx, send)
	switch {
	case err != nil:
		return nil, failed(op, err)
	case resp.ErrorCode != 0:
		return nil, rejected(op, "", resp.ErrorCode, resp.ErrorMessage)
	}
	return resp, nil
}

// CreateACLs creates ACLs, at most 10,000; one that exists is no error. If one is invalid, it
// creates none. It returns when the brokers that can be reached go by them.
func (s *Service) CreateACLs(ctx context.Context, acls ...ACL) error {
	const op = "create ACLs"
	req := kmsg.NewPtrCreateACLsRequest()
	for _, a := range acls {
		if err := a.Validate(); err != nil {
			return &Error{Op: op, Code: kerr.InvalidRequest, Message: err.Error()}
		}
		f := a.Filter()
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{ResourceType: f.ResourceType, ResourceName: f.Resource,
			ResourcePatternType: f.Pattern, Principal: f.Principal, Host: f.Host, Operation: f.Operation, PermissionType: f.Permission})
	}

	if slices.ContainsFunc(acls, func(a ACL) bool { return principals.IsGroup(a.Principal) }) {
		if err := s.requireGroups(ctx, op); err != nil {
			return err
		}
	}

	resp, err := req.RequestWith(ctx, s.routed())
	if err != nil {
		return failed(op, err)
	}
	for _, result := range resp.Results {
		if result.ErrorCode != 0 {
			return rejected(op, "", result.ErrorCode, result.ErrorMessage)
		}
	}
	return nil
}

// DeleteACLs deletes the ACLs that any of at most 1,000 filters selects, and returns them. With an
// error it returns those that the other filters have deleted.
func (s *Service) DeleteACLs(ctx context.Context, filters ...ACLFilter) (deleted []ACL, err error) {
	const op = "delete ACLs"
	req := kmsg.NewPtrDeleteACLsRequest()
	for _, f := range filters {
		req.Filters = append(req.Filters, f.onWire())
	}
	resp, err := req.RequestWith(ctx, s.routed())
	if err != nil {
		return nil, failed(op, err)
	}
	for _, result := range resp.Results {
		if result.ErrorCode != 0 && err == nil {
			err = rejected(op, "", result.ErrorCode, result.ErrorMessage)
		}
		for _, a := range result.MatchingACLs {
			deleted = append(deleted, aclOf(metadata.ACL{ResourceType: int8(a.ResourceType), PatternType: int8(a.ResourcePatternType), Resource: a.ResourceName,
				Principal: a.Principal, Host: a.Host, Operation: int8(a.Operation), Permission: int8(a.PermissionType)}))
		}
	}
	return sortACLs(deleted), err
}
