package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

// ACLQuestion asks whether a principal may do something.
type ACLQuestion struct {
	// Principal is such as "User:alice". A stored user counts as logged in by password.
	// "Group:staff" stands for a member of only that group, whom no ACL names.
	Principal string
	// Host is the client's IP address. Without one, only the ACLs for all hosts count.
	Host string
	// Operation is one that applies to the type of resource, so neither All nor Any.
	Operation kmsg.ACLOperation
	// ResourceType and Resource name one resource, which need not exist. The cluster needs no name.
	ResourceType kmsg.ACLResourceType
	Resource     string
}

// ACLDecision is what the ACLs say to an [ACLQuestion].
type ACLDecision struct {
	// Allowed is the result where ACLs are enforced, whatever the Mode is now.
	Allowed bool `json:"allowed"`
	// Reason says in a few words what has decided.
	Reason string `json:"reason"`
	// ACL is the deciding rule, or nil if none has decided.
	ACL *ACL `json:"acl"`
	// Mode is that of the broker that was asked.
	Mode AuthorizerMode `json:"mode"`
	// Superuser is true if the principal is one, so that no ACL applies to it.
	Superuser bool `json:"-"`
	// DenyWithoutClaim is a group's deny that stops a token of this name only if it has no groups claim,
	// or nil. See [Service.SetGroupsComplete].
	DenyWithoutClaim *ACL `json:"deny_without_claim,omitempty"`
}

// CheckACL asks a broker how it would decide.
func (s *Service) CheckACL(ctx context.Context, q ACLQuestion) (ACLDecision, error) {
	return s.CheckACLWithGroups(ctx, q, nil)
}

// CheckACLWithGroups is [Service.CheckACL] for a client whose token lists some groups. Those that the
// cluster stores for its name count too. An empty list that is not nil stands for a token that does not
// tell its groups, and so gets the denies of all unless the name's stored groups are marked as complete.
func (s *Service) CheckACLWithGroups(ctx context.Context, q ACLQuestion, groups []string) (ACLDecision, error) {
	action := acl.Action{Operation: q.Operation, Type: q.ResourceType, Name: q.Resource}
	answer, err := s.ask(ctx, acl.Question{Principal: q.Principal, Host: q.Host, Groups: groups, Action: action})
	if err != nil {
		return ACLDecision{}, err
	}
	d := ACLDecision{Allowed: answer.Allowed, Reason: string(answer.Reason), Mode: answer.Mode}
	if answer.DenyWithoutClaim != (metadata.ACL{}) {
		d.DenyWithoutClaim = new(aclOf(answer.DenyWithoutClaim))
	}
	switch answer.Reason {
	case acl.BySuperuser:
		d.Superuser = true
		d.Reason = q.Principal + " is a superuser"
	case acl.ByACL:
		d.ACL = new(aclOf(answer.ACL))
		d.Reason = answer.Explain()
	case acl.ByDefault:
		d.Reason = "no ACL matches the resource, and allow.everyone.if.no.acl.found is true"
	case acl.NotAllowed:
		d.Reason = "no ACL allows it"
	}
	return d, nil
}

func (s *Service) ask(ctx context.Context, q acl.Question) (answer acl.Answer, err error) {
	question, _ := json.Marshal(q) // strings cannot fail
	err = s.askAuthorizer(ctx, "check ACLs", s.routed(), tags.CheckACL, question, &answer)
	return answer, err
}

// askAuthorizer sends a private tag of DescribeAcls, and decodes the one in the response.
func (s *Service) askAuthorizer(ctx context.Context, op string, send sendFunc, tag uint32, content []byte, result any) error {
	req := ACLFilter{ResourceType: acl.Cluster}.describeRequest()
	req.UnknownTags.Set(tag, content)
	resp, err := s.describeACLs(ctx, op, send, req)
	if err != nil {
		return err
	}
	err = &Error{Op: op, Code: kerr.UnsupportedVersion, Message: "only a Millrace broker can tell that"}
	resp.UnknownTags.Each(func(got uint32, content []byte) {
		if got != tag {
			return
		}
		if err = json.Unmarshal(content, result); err != nil {
			err = fmt.Errorf("%s: %w", op, err)
		}
	})
	return err
}

// ACLSuggestion is a permission that a client has lacked, and still lacks.
type ACLSuggestion struct {
	// ACL would allow it, from every host.
	ACL ACL `json:"acl"`
	// DeniedBy is the ACL that denies it, or nil. While that exists, the suggested one has no effect.
	DeniedBy *ACL `json:"denied_by"`
	// GroupsUnknown says that DeniedBy is for a group, and that the client's token did not tell its
	// groups. The remedy is then a token that does, and the deny should stay.
	GroupsUnknown bool `json:"groups_unknown,omitempty"`
	// Host is where the client was last seen to lack it, and Last when.
	Host string    `json:"host"`
	Last time.Time `json:"last"`
}

// ACLSuggestions is what the brokers have denied, or in mode log would have, since they started.
type ACLSuggestions struct {
	// Suggestions are sorted by principal, and leave out what another of them includes.
	Suggestions []ACLSuggestion `json:"suggestions"`
	// Mode is the least strict mode of the brokers that were asked. One that is off records nothing.
	Mode AuthorizerMode `json:"mode"`
	// Dropped counts the denials for which a broker's table had no room. Creating ACLs makes room.
	Dropped int64 `json:"dropped"`
	// Down lists the brokers that could not be asked, and whose clients may be missing.
	Down []int32 `json:"down"`
}

// SuggestACLs asks every broker which permissions its clients have lacked.
func (s *Service) SuggestACLs(ctx context.Context) (ACLSuggestions, error) {
	brokers, _, err := s.describeCluster(ctx)
	if err != nil {
		return ACLSuggestions{}, err
	}
	s.probe(ctx, brokers)
	all := ACLSuggestions{Suggestions: []ACLSuggestion{}, Down: []int32{}, Mode: metadata.AuthorizerEnforce}
	var missing []acl.Missing
	for _, b := range brokers {
		if !b.Up {
			all.Down = append(all.Down, b.ID)
			continue
		}
		var report acl.Report
		if err := s.askAuthorizer(ctx, "suggest ACLs", s.to(b.ID), tags.MissingACLs, nil, &report); err != nil {
			return ACLSuggestions{}, err
		}
		missing, all.Mode, all.Dropped = append(missing, report.Missing...), min(all.Mode, report.Mode), all.Dropped+report.Dropped
	}
	for i, m := range missing {
		if ofTemporaryID(m) { // its producer stops at a denied Describe, but needs Write next
			missing[i].Name, missing[i].Operation = protocol.TemporaryIDPrefix, acl.Write
		}
	}
	for _, m := range acl.Reduce(missing) {
		suggestion := ACLSuggestion{Host: m.Host, Last: m.Last, GroupsUnknown: m.GroupsUnknown,
			ACL: ACL{Principal: m.Principal, Host: acl.Wildcard, Operation: m.Operation, ResourceType: m.Type, Resource: m.Name}}
		suggestion.ACL.Prefixed = ofTemporaryID(m)
		if m.DeniedBy != (metadata.ACL{}) {
			suggestion.DeniedBy = new(aclOf(m.DeniedBy))
		}
		all.Suggestions = append(all.Suggestions, suggestion)
	}
	return all, nil
}

// ofTemporaryID reports whether only an ACL for a prefix helps, since the next run has another id.
// What an ACL denies keeps its name: that ACL need not cover the whole prefix.
func ofTemporaryID(m acl.Missing) bool {
	return m.Type == kmsg.ACLResourceTypeTransactionalId && m.DeniedBy == (metadata.ACL{}) &&
		strings.HasPrefix(m.Name, protocol.TemporaryIDPrefix)
}
