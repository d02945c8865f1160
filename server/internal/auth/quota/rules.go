package quota

import (
	"hash/maphash"

	"github.com/millrace/millrace/replication/metadata"
)

// table holds the quotas of one version of the metadata. It never changes.
type table struct {
	version uint64
	// rates has a rate for each kind, which is 0 if it is not set.
	rates map[metadata.QuotaEntity][numKinds]float64
}

func newTable(view *metadata.View) *table {
	t := &table{version: view.QuotasVersion(), rates: map[metadata.QuotaEntity][numKinds]float64{}}
	for entity, values := range view.Quotas() {
		var rates [numKinds]float64
		for key, rate := range values {
			if k, ok := kindOf(key); ok {
				rates[k] = rate
			}
		}
		t.rates[entity] = rates
	}
	return t
}

// rule is the quota of one kind that applies to a client. The zero value is no quota.
type rule struct {
	rate   float64
	bucket bucketKey
	// overflow replaces bucket while the table is full. It is zero unless the quota is a default for
	// client ids or addresses. Each user has their own, so that one's flood throttles no other.
	overflow bucketKey
}

// rules are the quotas of one user with one client id. They never change.
type rules struct {
	table          *table
	user, clientID string
	of             [numKinds]rule
	limited        bool // some rule has a rate
}

// choices returns what an entity may say of a name, in the order of precedence.
func choices(name string) [3]metadata.QuotaName {
	return [...]metadata.QuotaName{{Set: true, Name: name}, {Set: true, Default: true}, {}}
}

// resolve finds a client's quotas in Kafka's order: by user first, then by client id. The clients
// that share a bucket are those that agree in all that the deciding entity sets.
func (t *table) resolve(seed maphash.Seed, user, clientID string) *rules {
	r := &rules{table: t, user: user, clientID: clientID}
	for _, u := range choices(user) {
		for _, c := range choices(clientID) {
			rates := t.rates[metadata.QuotaEntity{User: u, ClientID: c}]
			for k := range Connections {
				if rates[k] <= 0 || r.of[k].rate > 0 {
					continue
				}
				key := bucketKey{kind: k}
				if u.Set {
					key.user = nameKey(seed, user)
				}
				if c.Set {
					key.client = nameKey(seed, clientID)
				}
				r.of[k], r.limited = rule{rate: rates[k], bucket: key}, true
				if c.Default {
					r.of[k].overflow = bucketKey{k, nameKey(seed, user), sharedClient}
				}
			}
		}
	}
	return r
}

// ofAddress finds the quota on the new connections of an address, which is in canonical form.
func (t *table) ofAddress(seed maphash.Seed, address string) rule {
	for _, ip := range choices(address) {
		if rate := t.rates[metadata.QuotaEntity{IP: ip}][Connections]; rate > 0 {
			r := rule{rate: rate, bucket: bucketKey{kind: Connections, client: nameKey(seed, address)}}
			if ip.Default {
				r.overflow = bucketKey{kind: Connections, client: sharedClient}
			}
			return r
		}
	}
	return rule{}
}

// nameKey stands for a name in a bucket's key, since a client id may have 32 KiB. It is never 0.
func nameKey(seed maphash.Seed, name string) uint64 { return maphash.String(seed, name) | 1 }
