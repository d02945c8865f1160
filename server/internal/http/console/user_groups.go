package console

import (
	"maps"
	"net/url"
	"slices"

	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/server/admin"
	"github.com/millrace/millrace/server/internal/http/web"
)

// memberOfName is the field of a form that lists groups of users.
const memberOfName = "member-of"

func memberOfField(groups []string) field {
	return field{Name: memberOfName, Label: "Member of", Value: principals.JoinGroups(groups),
		Help: "Groups, with commas between them. The ACLs of Group:NAME apply to its members."}
}

// readGroups returns the groups in a form, or nil if it has none.
func readGroups(v url.Values) ([]string, error) {
	groups, err := principals.SplitGroups(v.Get(memberOfName))
	if err != nil {
		return nil, web.Invalid("%v", err)
	}
	if len(groups) == 0 {
		return nil, nil
	}
	return groups, nil
}

// usersAndMembers returns the users, and then the names that have groups and no password.
func (p *page) usersAndMembers() ([]admin.User, error) {
	all, err := p.admin().Users(p.ctx)
	if err != nil {
		return nil, err
	}
	others, err := p.admin().Memberships(p.ctx)
	if err != nil {
		return nil, err
	}

	for _, u := range all {
		delete(others, u.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(others)) {
		all = append(all, admin.User{Name: name, MemberOf: others[name]})
	}
	return all, nil
}

func setMemberOf(p *page) (*change, error) {
	name := p.query.Get("user")
	p.Subtitle = "The groups of " + name + ". A change applies to its open connections."

	return p.accessChange("Set groups", "users", func() (*plan, error) {
		groups, err := readGroups(p.posted)
		if err != nil {
			return nil, err
		}

		return &plan{
			command: commandOn("user alter", name, "--member-of="+principals.JoinGroups(groups)),
			done:    "The groups of " + name + " are set",
			apply:   func() error { return p.admin().SetMemberOf(p.ctx, name, groups...) },
		}, nil
	}, memberOfField(p.view.MemberOf(name)))
}
