package admin

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/rules/spaces"
)

// The types of the parts of a [QuotaEntity].
const (
	QuotaUser     = "user"
	QuotaClientID = "client-id"
	QuotaIP       = "ip"
)

// QuotaDefault, as a name in a [QuotaEntity], stands for each user, client id or address that has no
// quota of its own.
const QuotaDefault = ""

// QuotaEntity says whose quotas are meant. It has a name for [QuotaUser], [QuotaClientID] or both, or
// for [QuotaIP] alone.
type QuotaEntity map[string]string

// String describes the entity, such as `user alice, each client-id`.
func (e QuotaEntity) String() string {
	var parts []string
	for _, entityType := range slices.Backward(slices.Sorted(maps.Keys(e))) { // the user first
		if name := e[entityType]; name == QuotaDefault {
			parts = append(parts, "each "+entityType)
		} else {
			parts = append(parts, entityType+" "+spaces.Show(name))
		}
	}
	return strings.Join(parts, ", ")
}

// Quota is what is set for one entity.
type Quota struct {
	// Entity says to whom it applies.
	Entity QuotaEntity
	// Values has the limits on each broker, by Kafka's keys, such as producer_byte_rate.
	Values map[string]float64
}

// Quotas returns the client quotas of all entities that have the parts of filter, which may be nil.
// They are sorted by entity.
func (s *Service) Quotas(ctx context.Context, filter QuotaEntity) ([]Quota, error) {
	const op = "describe quotas"
	request := kmsg.NewPtrDescribeClientQuotasRequest()
	for entityType, name := range filter {
		component := kmsg.DescribeClientQuotasRequestComponent{EntityType: entityType, MatchType: kmsg.QuotasMatchTypeDefault}
		if name != QuotaDefault {
			component.MatchType, component.Match = kmsg.QuotasMatchTypeExact, &name
		}
		request.Components = append(request.Components, component)
	}
	response, err := request.RequestWith(ctx, s.routed())
	if err != nil {
		return nil, failed(op, err)
	}
	if response.ErrorCode != 0 {
		return nil, rejected(op, "", response.ErrorCode, response.ErrorMessage)
	}
	var quotas []Quota
	for _, entry := range response.Entries {
		q := Quota{Entity: QuotaEntity{}, Values: map[string]float64{}}
		for _, part := range entry.Entity {
			q.Entity[part.Type] = *cmp.Or(part.Name, new(QuotaDefault))
		}
		for _, v := range entry.Values {
			q.Values[v.Key] = v.Value
		}
		quotas = append(quotas, q)
	}
	slices.SortFunc(quotas, func(a, b Quota) int { return cmp.Compare(a.Entity.String(), b.Entity.String()) })
	return quotas, nil
}

// QuotaChange alters the quotas of one entity, all or none.
type QuotaChange struct {
	// Entity says whose quotas change.
	Entity QuotaEntity
	// Set has the new limits, by Kafka's keys.
	Set map[string]float64
	// Remove lists the keys that no longer apply.
	Remove []string
	// ValidateOnly makes the cluster check the change without making it.
	ValidateOnly bool
}

// AlterQuotas makes a change, and returns when the brokers that can be reached apply it.
func (s *Service) AlterQuotas(ctx context.Context, change QuotaChange) error {
	op := "alter the quotas of " + change.Entity.String()
	var entry kmsg.AlterClientQuotasRequestEntry
	for entityType, name := range change.Entity {
		part := kmsg.AlterClientQuotasRequestEntryEntity{Type: entityType}
		if name != QuotaDefault {
			part.Name = &name
		}
		entry.Entity = append(entry.Entity, part)
	}
	for _, key := range slices.Sorted(maps.Keys(change.Set)) {
		entry.Ops = append(entry.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: key, Value: change.Set[key]})
	}
	for _, key := range change.Remove {
		entry.Ops = append(entry.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: key, Remove: true})
	}
	request := kmsg.NewPtrAlterClientQuotasRequest()
	request.Entries, request.ValidateOnly = append(request.Entries, entry), change.ValidateOnly
	response, err := request.RequestWith(ctx, s.routed())
	switch {
	case err != nil:
		return failed(op, err)
	case len(response.Entries) != 1:
		return failed(op, errors.New("the response does not name the entity"))
	case response.Entries[0].ErrorCode != 0:
		return rejected(op, "", response.Entries[0].ErrorCode, response.Entries[0].ErrorMessage)
	}
	return nil
}
