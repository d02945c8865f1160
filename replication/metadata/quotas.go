package metadata

import (
	"iter"
	"maps"
	"math"
	"slices"
)

const (
	// MaxQuotaEntities is the most entities that have quotas.
	MaxQuotaEntities = 10_000
	// MaxQuotaName is the longest name in an entity, and the longest key of a quota, in bytes.
	MaxQuotaName = 1024
	// maxQuotaKeys is the most quotas of one entity.
	maxQuotaKeys = 16
)

// QuotaName is one part of a QuotaEntity.
type QuotaName struct {
	// Set is true if the entity has this part, and Default if that part is the default.
	Set, Default bool
	// Name is empty unless the part is set and not the default.
	Name string
}

// QuotaEntity is who a quota applies to. At least one part is set.
type QuotaEntity struct {
	// User, ClientID and IP are Kafka's entity types.
	User, ClientID, IP QuotaName
}

const quotaEntitySize = 3 * (2 + 4)

// codeQuotaEntity codes an entity:
//
//	3 x (u8 set | u8 default | u32 length, name): user, client id, ip
func codeQuotaEntity(c *coder, e *QuotaEntity) {
	for _, n := range []*QuotaName{&e.User, &e.ClientID, &e.IP} {
		c.bool(&n.Set)
		c.bool(&n.Default)
		c.text(&n.Name)
	}
}

// key returns bytes that no other entity has.
func (e QuotaEntity) key() []byte {
	var c coder
	codeQuotaEntity(&c, &e)
	return c.buf
}

func (e QuotaEntity) check() Result {
	for _, n := range []QuotaName{e.User, e.ClientID, e.IP} {
		switch {
		case len(n.Name) > MaxQuotaName:
			return reject(Malformed, "a quota for a name of %d bytes, at most %d", len(n.Name), MaxQuotaName)
		case !n.Set && n != QuotaName{}, n.Default && n.Name != "":
			return reject(Malformed, "a part of a quota's entity is more than one of unset, default and named")
		}
	}
	if e == (QuotaEntity{}) {
		return reject(Malformed, "a quota for no entity")
	}
	return Result{}
}

// codeQuotaValues codes quotas in key order:
//
//	u32 n, n x (u32 length, key | u64 bits of a float64)
func codeQuotaValues(c *coder, values *map[string]float64) {
	keys := slices.Sorted(maps.Keys(*values))
	last := ""
	list(c, &keys, 4+8, func(c *coder, key *string) {
		bits := math.Float64bits((*values)[*key])
		c.text(key)
		code64(c, &bits)
		if !c.decoding {
			return
		}
		if *values == nil {
			*values = map[string]float64{}
		} else if *key <= last {
			c.fail("quota keys out of order at %q", *key)
		}
		(*values)[*key], last = math.Float64frombits(bits), *key
	})
}

// quotas are those of one entity.
type quotas struct {
	entity QuotaEntity
	values map[string]float64
}

func codeQuotas(c *coder, q *quotas) {
	codeQuotaEntity(c, &q.entity)
	codeQuotaValues(c, &q.values)
}

// AlterQuotas sets and removes quotas of one entity. Keys in neither list stay as they are.
//
//	entity | set: values | u32 n, n x (u32 length, key)
type AlterQuotas struct {
	// Entity is who they apply to.
	Entity QuotaEntity
	// Set are new values by key, finite and above zero.
	Set map[string]float64
	// Remove are keys that no longer apply.
	Remove []string
}

func (*AlterQuotas) number() number { return numberAlterQuotas }

func (a *AlterQuotas) fields(c *coder) {
	codeQuotaEntity(c, &a.Entity)
	codeQuotaValues(c, &a.Set)
	list(c, &a.Remove, 4, (*coder).text)
}

func (a *AlterQuotas) apply(d *draft) Result {
	for _, r := range []Result{d.needSecurity("a quota"), a.Entity.check()} {
		if r.Code != OK {
			return r
		}
	}
	s := &d.security
	values := map[string]float64{}
	maps.Copy(values, d.Quota(a.Entity))
	for _, key := range a.Remove {
		delete(values, key)
	}
	for key, value := range a.Set {
		if len(key) > MaxQuotaName || !(value > 0) || math.IsInf(value, 0) {
			return reject(Malformed, "a quota must be a finite number above 0, with a key of at most %d bytes", MaxQuotaName)
		}
		values[key] = value
	}
	if len(values) > maxQuotaKeys {
		return reject(Malformed, "%d quotas for one entity, at most %d", len(values), maxQuotaKeys)
	}
	if len(values) == 0 {
		s.quotas = tableRemove(s.quotas, a.Entity.key())
	} else if s.quotas = tablePut(s.quotas, a.Entity.key(), quotas{a.Entity, values}); tableSize(s.quotas) > MaxQuotaEntities {
		return reject(LimitReached, "%d entities have quotas, which is the limit: delete some, or use defaults", MaxQuotaEntities)
	}
	s.quotasVersion = d.index
	return Result{}
}

// Quota returns the quotas of exactly this entity by key, or nil.
func (v *View) Quota(e QuotaEntity) map[string]float64 {
	q, _ := tableGet(v.security.quotas, e.key())
	return q.values
}

// Quotas yields the entities that have quotas, in an order that is the same on every broker.
func (v *View) Quotas() iter.Seq2[QuotaEntity, map[string]float64] {
	return func(yield func(QuotaEntity, map[string]float64) bool) {
		for q := range tableValues(v.security.quotas) {
			if !yield(q.entity, q.values) {
				return
			}
		}
	}
}

// QuotasVersion returns a number that changes whenever a quota does.
func (v *View) QuotasVersion() uint64 { return v.security.quotasVersion }
