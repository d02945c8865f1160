package quota

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
)

// The types of the parts of an entity.
const (
	typeUser     = "user"
	typeClientID = "client-id"
	typeIP       = "ip"
)

var errMixedEntity = errors.New("an ip cannot be combined with a user or a client-id")

// part returns the part of an entity that has a type, or nil if the type is unknown.
func part(e *metadata.QuotaEntity, entityType string) *metadata.QuotaName {
	switch entityType {
	case typeUser:
		return &e.User
	case typeClientID:
		return &e.ClientID
	case typeIP:
		return &e.IP
	}
	return nil
}

func unknownType(entityType string) error {
	return fmt.Errorf("unknown entity type %.80q: want user, client-id or ip", entityType)
}

func mixed(e metadata.QuotaEntity) bool { return e.IP.Set && (e.User.Set || e.ClientID.Set) }

// Alteration is one entry of an AlterClientQuotas request.
type Alteration struct {
	// Entity is the entry's entity, for the response.
	Entity []kmsg.AlterClientQuotasResponseEntryEntity
	// Command makes the change, unless Err says why the entry is invalid.
	Command *metadata.AlterQuotas
	Err     error
}

// Alterations checks the entries of a request. An entity that is named twice is invalid both times.
func Alterations(request *kmsg.AlterClientQuotasRequest) []Alteration {
	all, times := make([]Alteration, len(request.Entries)), map[metadata.QuotaEntity]int{}
	for i, entry := range request.Entries {
		a, cmd := &all[i], &metadata.AlterQuotas{}
		for _, p := range entry.Entity {
			a.Entity = append(a.Entity, kmsg.AlterClientQuotasResponseEntryEntity{Type: p.Type, Name: p.Name})
		}
		if cmd.Entity, a.Err = entityOf(entry.Entity); a.Err == nil {
			times[cmd.Entity]++
			cmd.Set, cmd.Remove, a.Err = operationsOf(cmd.Entity, entry.Ops)
		}
		a.Command = cmd
	}
	for i := range all {
		if a := &all[i]; a.Err == nil && times[a.Command.Entity] > 1 {
			a.Err = errors.New("the request names the entity more than once")
		}
	}
	return all
}

func entityOf(parts []kmsg.AlterClientQuotasRequestEntryEntity) (e metadata.QuotaEntity, err error) {
	for _, p := range parts {
		name := part(&e, p.Type)
		switch {
		case name == nil:
			return e, unknownType(p.Type)
		case name.Set:
			return e, fmt.Errorf("the entity has more than one %s", p.Type)
		case p.Name == nil:
			*name = metadata.QuotaName{Set: true, Default: true}
		case *p.Name == "":
			return e, fmt.Errorf("the name of the %s is empty", p.Type)
		default:
			*name = metadata.QuotaName{Set: true, Name: *p.Name}
		}
	}
	switch {
	case len(parts) == 0:
		return e, errors.New("the entity is empty: name a user, a client-id, both, or an ip")
	case mixed(e):
		return e, errMixedEntity
	case e.IP.Name != "":
		var ok bool
		if e.IP.Name, ok = canonicalAddress(e.IP.Name); !ok {
			return e, fmt.Errorf("%.80q is no IP address; host names and ranges are not possible", e.IP.Name)
		}
	}
	return e, nil
}

// operationsOf checks the operations on an entity, and returns what they set and remove.
func operationsOf(e metadata.QuotaEntity, ops []kmsg.AlterClientQuotasRequestEntryOp) (set map[string]float64, remove []string, err error) {
	set = map[string]float64{}
	for _, op := range ops {
		k, known := kindOf(op.Key)
		_, repeated := set[op.Key]
		switch {
		case op.Remove && !known: // as in Kafka
		case repeated || slices.Contains(remove, op.Key):
			return nil, nil, fmt.Errorf("%s is named more than once", op.Key)
		case op.Remove:
			remove = append(remove, op.Key)
		case e.IP.Set && (!known || k != Connections):
			return nil, nil, fmt.Errorf("an ip has no quota %.80q, only %s", op.Key, Connections)
		case !e.IP.Set && (!known || k == Connections):
			return nil, nil, fmt.Errorf("a user or client-id has no quota %.80q, only %s, %s, %s and %s",
				op.Key, ProducedBytes, FetchedBytes, RequestTime, Mutations)
		case !(op.Value > 0) || math.IsInf(op.Value, 0):
			return nil, nil, fmt.Errorf("%s is %v: want a number above 0; to keep a client out, use an ACL", op.Key, op.Value)
		case kinds[k].highest > 0 && (op.Value != math.Trunc(op.Value) || op.Value > kinds[k].highest):
			return nil, nil, fmt.Errorf("%s is %v: want a whole number up to %.0f", op.Key, op.Value, kinds[k].highest)
		default:
			set[op.Key] = op.Value
		}
	}
	return set, remove, nil
}

// filter selects entities. A part of exact that is set must be equal, and any other part of present
// that is set must only be there.
type filter struct {
	exact, present metadata.QuotaEntity
	strict         bool // no other part may be there
}

// filterOf parses a DescribeClientQuotas request, or returns an error with its code.
func filterOf(request *kmsg.DescribeClientQuotasRequest) (filter, *kerr.Error, error) {
	f := filter{strict: request.Strict}
	for _, c := range request.Components {
		present, exact := part(&f.present, c.EntityType), part(&f.exact, c.EntityType)
		switch {
		case c.EntityType == "":
			return f, kerr.InvalidRequest, unknownType("")
		case present == nil:
			return f, kerr.UnsupportedVersion, unknownType(c.EntityType)
		case present.Set:
			return f, kerr.InvalidRequest, fmt.Errorf("the filter has more than one %s", c.EntityType)
		case c.MatchType < kmsg.QuotasMatchTypeExact || c.MatchType > kmsg.QuotasMatchTypeAny:
			return f, kerr.InvalidRequest, fmt.Errorf("unknown match type %d", c.MatchType)
		case (c.MatchType == kmsg.QuotasMatchTypeExact) != (c.Match != nil):
			return f, kerr.InvalidRequest, errors.New("an exact match needs a name, and the other match types take none")
		case c.MatchType == kmsg.QuotasMatchTypeExact:
			*exact = metadata.QuotaName{Set: true, Name: *c.Match}
		case c.MatchType == kmsg.QuotasMatchTypeDefault:
			*exact = metadata.QuotaName{Set: true, Default: true}
		}
		present.Set = true
	}
	if mixed(f.present) {
		return f, kerr.InvalidRequest, errMixedEntity
	}
	f.exact.IP.Name, _ = canonicalAddress(f.exact.IP.Name)
	return f, nil, nil
}

func (f filter) matches(e metadata.QuotaEntity) bool {
	agrees := func(name, exact, present metadata.QuotaName) bool {
		switch {
		case exact.Set:
			return name == exact
		case present.Set:
			return name.Set
		}
		return !f.strict || !name.Set
	}
	return agrees(e.User, f.exact.User, f.present.User) && agrees(e.ClientID, f.exact.ClientID, f.present.ClientID) &&
		agrees(e.IP, f.exact.IP, f.present.IP)
}

// Describe returns the quotas that a request selects.
func Describe(view *metadata.View, request *kmsg.DescribeClientQuotasRequest) *kmsg.DescribeClientQuotasResponse {
	response := kmsg.NewPtrDescribeClientQuotasResponse()
	f, code, err := filterOf(request)
	if err != nil {
		response.ErrorCode, response.ErrorMessage = code.Code, new(err.Error())
		return response
	}
	response.Entries = []kmsg.DescribeClientQuotasResponseEntry{}
	for entity, values := range view.Quotas() {
		if f.matches(entity) {
			response.Entries = append(response.Entries, describe(entity, values))
		}
	}
	return response
}

func describe(e metadata.QuotaEntity, values map[string]float64) (entry kmsg.DescribeClientQuotasResponseEntry) {
	for _, entityType := range []string{typeUser, typeClientID, typeIP} {
		switch name := part(&e, entityType); {
		case name.Default:
			entry.Entity = append(entry.Entity, kmsg.DescribeClientQuotasResponseEntryEntity{Type: entityType})
		case name.Set:
			entry.Entity = append(entry.Entity, kmsg.DescribeClientQuotasResponseEntryEntity{Type: entityType, Name: &name.Name})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		entry.Values = append(entry.Values, kmsg.DescribeClientQuotasResponseEntryValue{Key: key, Value: values[key]})
	}
	return entry
}
