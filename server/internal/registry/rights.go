package registry

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

func action(operation kmsg.ACLOperation, subject string) acl.Action {
	if subject == "" {
		return acl.OnCluster(operation)
	}
	return acl.Action{Operation: operation, Type: acl.Topic, Name: schemas.TopicOf(subject)}
}

// authorize checks a route's right.
func (c *call) authorize(operation kmsg.ACLOperation) error {
	if operation == 0 {
		return nil
	}
	return c.need(operation, c.subject)
}

// need checks an operation on a subject, or for "" on the cluster.
func (c *call) need(operation kmsg.ACLOperation, subject string) error {
	a := action(operation, subject)
	denial := c.deps.Authorizer.Authorize(c.caller.Subject, a)
	if denial == nil {
		return nil
	} else if denial.Decision.Reason == acl.ByACL {
		return schemas.Errorf(schemas.Denied, "%s", denial.Message())
	}
	resource := "--cluster"
	if subject != "" {
		resource = "--topic " + rules.ShellWord(a.Name)
	}
	return schemas.Errorf(schemas.Denied, "%s lacks %s; an administrator can allow it with: millrace acl add %s --operation %s %s", c.caller.Principal, a,
		rules.ShellWord(c.caller.Principal), strings.ReplaceAll(strings.ToLower(operation.String()), "_", "-"), resource)
}

// sees filters lists.
func (c *call) sees(subject string) bool {
	return c.deps.Authorizer.Allowed(c.caller.Subject, action(acl.Describe, subject))
}

// granted is sees as if the ACLs were enforced, so that mode log reports what would be missing.
func (c *call) granted(subject string) bool {
	a := c.deps.Authorizer
	return a.Mode() == metadata.AuthorizerOff || a.Decide(c.caller.Subject, action(acl.Describe, subject)).Allowed
}

// needSchema lets the caller read a schema through any subject that has it, and returns that subject.
func (c *call) needSchema(s *metadata.Schema) (string, error) {
	if i := slices.IndexFunc(s.Subjects, c.granted); i >= 0 {
		return s.Subjects[i], nil
	} else if !c.current && !c.sees(s.Subjects[0]) {
		return "", errStale
	} else if c.need(acl.Describe, s.Subjects[0]) == nil {
		return s.Subjects[0], nil
	}

	// The subject's name is not for this caller to see.
	return "", schemas.Errorf(schemas.Denied, "%s may describe no subject that has schema %d; an administrator can allow it with: "+
		"millrace acl add %s --operation describe --topic SUBJECT (the subject without -key or -value, which millrace acl suggest names)",
		c.caller.Principal, s.ID, rules.ShellWord(c.caller.Principal))
}

type place schemas.Place

// imported returns the versions that the schemas of some subjects refer to, directly or not.
func imported(state *metadata.Registry, subjects func(string) bool) map[place]bool {
	found := map[place]bool{}
	var visit func(*metadata.Schema)
	visit = func(s *metadata.Schema) {
		for _, r := range s.References {
			if p := (place{r.Subject, r.Version}); !found[p] {
				found[p] = true
				visit(target(state, schemas.Reference(r)))
			}
		}
	}
	for s := range state.Schemas() {
		if len(s.References) > 0 && slices.ContainsFunc(s.Subjects, subjects) {
			visit(s)
		}
	}
	return found
}
