package rest

import (
	"cmp"
	"math"
	"net/http"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/http/gateway"
	"github.com/millrace/millrace/server/internal/http/web"
)

const versionHeader = "Millrace-Version"

var expectParameter = parameter{name: "expect", kind: "int64",
	doc: "Writes all records or none to a keyed topic, if their one key has this version; -1 stands for an absent key. Otherwise the status is 409."}

var keyParameters = []parameter{
	{name: "key", kind: "string", required: true, doc: "The key, byte for byte unless key_schema is given."},
	{name: "key_schema", kind: "string", doc: "Encodes the key from JSON as a write does, with this schema: latest, an id, or SUBJECT:VERSION."},
	{name: "history", kind: "boolean", doc: "With true, the key's records since its last tombstone, oldest first."},
	{name: "from", kind: "int64", doc: "The offset at which the history begins."},
	{name: "limit", kind: "integer", doc: "The most records of the history. A page also ends after 1,000 records or 1 MiB."},
	{name: "stale", kind: "boolean", doc: "With true the read is faster, and around a change of leader may lack the writes of the last second."},
	valuesParameter, decodeParameter, avroJSONParameter,
}

// send writes the records. With a condition they fail together, which is the error.
func (w *write) send() (map[*kgo.Record]*gateway.Error, error) {
	if !w.query.Has("expect") {
		return w.Send(), nil
	}
	expected, err := rules.ParseVersion("expect", w.query.Get("expect"))
	if err != nil {
		return nil, web.Errorf(http.StatusBadRequest, "%v", err)
	}
	version, err := w.topic.Append(w.R.Context(), expected, w.Records)
	if err == nil {
		w.W.Header().Set(versionHeader, strconv.FormatInt(version, 10))
	}
	return nil, err
}

// boolean returns a parameter that is false unless it is given.
func (c *call) boolean(name string) (bool, error) {
	if !c.query.Has(name) {
		return false, nil
	}

	value, err := strconv.ParseBool(c.query.Get(name))
	if err != nil {
		return false, web.Invalid("%s is %.40q, want true or false", name, c.query.Get(name))
	}
	return value, nil
}

// keyRead returns what the query asks for, without the key.
func (c *call) keyRead() (none gateway.KeyRead, _ error) {
	stale, err := c.boolean("stale")
	if err != nil {
		return none, err
	}

	history, err := c.boolean("history")
	if err != nil {
		return none, err
	}
	if !history && (c.query.Has("from") || c.query.Has("limit")) {
		return none, web.Invalid("from and limit need history=true")
	}

	from, err := strconv.ParseInt(cmp.Or(c.query.Get("from"), "0"), 10, 64)
	if err != nil || from < 0 {
		return none, web.Invalid("from is %.40q, want an offset", c.query.Get("from"))
	}
	return gateway.KeyRead{History: history, From: from, Stale: stale}, nil
}

func getKey(c *call) error {
	topic, err := c.Open(acl.Read, c.R.PathValue("topic"))
	key, noKey := c.required("key")
	wanted, badRead := c.keyRead()
	limit, badLimit := c.number("limit", defaultLimit, 1, math.MaxInt32)
	r, badDecode := c.newRead()
	if err := cmp.Or(err, noKey, badRead, badLimit, badDecode); err != nil {
		return err
	}

	wanted.Key, err = c.StoredKey(topic, key, c.query.Get("key_schema"), c.avroJSON())
	if err != nil {
		return err
	}

	err = topic.WithKey(c.R.Context(), wanted, func(version int64, records []*kgo.Record) error {
		c.W.Header().Set(versionHeader, strconv.FormatInt(version, 10))
		if version == protocol.NoVersion {
			return web.Errorf(http.StatusNotFound, "topic %q has no key %.100q", topic.Name(), key).WithHint(c.whyAbsent())
		}

		last := version
		for _, record := range records {
			if err := r.appendRecord(record); err != nil {
				return err
			}

			last = record.Offset
			if r.count == int64(limit) || r.out.Len() >= pageBytes {
				break
			}
		}
		c.W.Header().Set(moreHeader, strconv.FormatBool(last < version))
		return nil
	})
	if err == nil {
		r.sendLines()
	}
	return err
}

// whyAbsent returns the hint for a key that the topic does not have.
func (c *call) whyAbsent() string {
	if c.query.Get("key_schema") != "" {
		return rules.WhyAbsent + "; " + rules.WhyAbsentWithSchema
	}
	return rules.WhyAbsent + "; a key with a schema needs its key_schema"
}
