package users

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
)

// Describe responds to DescribeUserScramCredentials: one result for each distinct name, or for
// every user if the request names none. Only with tags.Verifiers, which the caller has authorized,
// does it tell anything that helps to guess a password.
func Describe(view *metadata.View, req *kmsg.DescribeUserSCRAMCredentialsRequest) *kmsg.DescribeUserSCRAMCredentialsResponse {
	resp := kmsg.NewPtrDescribeUserSCRAMCredentialsResponse()
	if len(req.Users) == 0 {
		for user := range view.Users() {
			resp.Results = append(resp.Results, describeUser(user, &req.UnknownTags))
		}
	}
	place := map[string]int{}
	for _, want := range req.Users {
		result := kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
		result.User = want.Name
		if i, twice := place[want.Name]; twice {
			result.ErrorCode, result.ErrorMessage = kerr.DuplicateResource.Code, new("the request names the user more than once")
			resp.Results[i] = result
			continue
		}
		if user, ok := view.User(want.Name); ok {
			result = describeUser(user, &req.UnknownTags)
		} else {
			result.ErrorCode, result.ErrorMessage = kerr.ResourceNotFound.Code, new("the user does not exist")
		}
		place[want.Name], resp.Results = len(resp.Results), append(resp.Results, result)
	}

	if tags.Has(&req.UnknownTags, tags.MemberOf) {
		groups, _ := json.Marshal(memberships(view, req.Users)) // texts cannot fail
		resp.UnknownTags.Set(tags.MemberOf, groups)

		complete, _ := json.Marshal(completeNames(view, req.Users)) // likewise
		resp.UnknownTags.Set(tags.GroupsComplete, complete)
	}
	return resp
}

// memberships returns the groups of some names, or of all if there is none.
func memberships(view *metadata.View, named []kmsg.DescribeUserSCRAMCredentialsRequestUser) map[string][]string {
	if len(named) == 0 {
		return maps.Collect(view.Memberships())
	}

	found := map[string][]string{}
	for _, user := range named {
		if groups := view.MemberOf(user.Name); len(groups) > 0 {
			found[user.Name] = groups
		}
	}
	return found
}

// completeNames returns those of some names, or of all if there is none, whose groups are marked as
// complete. It never returns nil.
func completeNames(view *metadata.View, named []kmsg.DescribeUserSCRAMCredentialsRequestUser) []string {
	found := []string{}
	if len(named) == 0 {
		return append(found, view.NamesWithCompleteGroups()...)
	}

	for _, user := range named {
		if view.GroupsComplete(user.Name) {
			found = append(found, user.Name)
		}
	}
	slices.Sort(found)
	return slices.Compact(found)
}

func describeUser(user *metadata.User, asked tags.Fields) kmsg.DescribeUserSCRAMCredentialsResponseResult {
	result := kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
	result.User = user.Name
	for _, c := range user.Credentials {
		info := kmsg.NewDescribeUserSCRAMCredentialsResponseResultCredentialInfo()
		info.Mechanism, info.Iterations = int8(c.Mechanism), c.Iterations
		result.CredentialInfos = append(result.CredentialInfos, info)
	}
	if tags.Has(asked, tags.Salts) {
		field, _ := json.Marshal(salts(user)) // numbers and bytes cannot fail
		result.UnknownTags.Set(tags.Salts, field)
	}
	if tags.Has(asked, tags.Verifiers) {
		field, _ := json.Marshal(Verifiers(user)) // numbers and bytes cannot fail
		result.UnknownTags.Set(tags.Verifiers, field)
	}
	if user.Superuser {
		result.UnknownTags.Set(tags.Superuser, []byte{1})
	}
	return result
}

// Verifiers returns a user's credentials as an archive stores them.
func Verifiers(user *metadata.User) (all []tags.Verifier) {
	for _, c := range user.Credentials {
		all = append(all, tags.Verifier{Mechanism: int8(c.Mechanism), Iterations: c.Iterations, Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey})
	}
	return all
}
