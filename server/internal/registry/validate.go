package registry

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemaformat"
	"github.com/millrace/millrace/replication/metadata"
)

// Check validates the records of one batch.
type Check struct {
	registry *Registry
	topic    string
	rules    *configs.Validation
	state    *metadata.Registry
	budget   *schemaformat.Budget
	last     [2]named // by part; most batches have one schema
	seen     int

	invalid int64
	// Fault says what is wrong with the first invalid record, which has the index Record.
	Fault  string
	Record int
	// Missed says that newer metadata could make that record valid.
	Missed bool
}

// named is a schema that a record has named, with the subject in which it was found.
type named struct {
	name    schemas.Name
	ids     []int32
	parsed  *schemaformat.Schema // nil unless the rules need it
	subject string
}

// Check begins a batch.
func (r *Registry) Check(topic string, rules *configs.Validation) *Check {
	return &Check{registry: r, topic: topic, rules: rules, state: r.deps.Meta.View().Registry(), budget: schemaformat.NewBudget()}
}

// CatchUp reports whether the next Check will know every schema that was registered before the call.
func (r *Registry) CatchUp(ctx context.Context) bool { return r.catchUp(ctx, shortWait) }

// Rejects reports whether the batch must not be stored.
func (c *Check) Rejects() bool { return c.invalid > 0 && !c.rules.OnlyCount }

// Invalid returns how many records are. In a batch that is rejected, only the first is found.
func (c *Check) Invalid() int64 { return c.invalid }

// InBatch returns the words by which a Fault names the place of its record.
func InBatch(record int) string { return fmt.Sprintf(" of record %d of the batch", record) }

// Visit is the visitor of segment.CheckEach, for schemas.Headers.
func (c *Check) Visit(key, value []byte, headers [][]byte) {
	c.seen++
	for part, data := range [...][]byte{key, value} {
		if data == nil || c.rules.Strategies[part] == "" || c.Rejects() {
			continue
		}
		if err := c.check(schemas.Part(part), data, headers[part]); err != nil {
			c.noteInvalid(schemas.Part(part), err)
			return
		}
	}
}

// noteInvalid counts the record that is being visited, and describes it if it is the first.
func (c *Check) noteInvalid(part schemas.Part, err error) {
	c.invalid++
	if c.invalid > 1 {
		return
	}

	c.Record = c.seen - 1
	c.Missed = errors.As(err, new(miss))
	c.Fault = fmt.Sprintf("the %s%s is invalid: %.500s", part, InBatch(c.Record), err)
}

// miss is a schema that this broker does not know, or not in a subject.
type miss struct {
	name    schemas.Name
	subject string
}

func (m miss) Error() string {
	if m.subject == "" {
		return fmt.Sprintf("schema %s is not registered", m.name)
	}
	return fmt.Sprintf("schema %s is not registered in subject %q", m.name, m.subject)
}

// produceFlags are those that encode each part.
var produceFlags = [2]string{schemas.Key: "--key-schema", schemas.Value: "--schema"}

func (c *Check) check(part schemas.Part, data, header []byte) error {
	name, payload, err := schemas.Split(data, header)
	if err != nil {
		return fmt.Errorf("%w, and topic %s needs one; write it with a registry's serializer, or with millrace produce %s", err, c.topic, produceFlags[part])
	}
	s, byTopic := &c.last[part], c.rules.Strategies[part] == configs.ByTopicName
	if s.ids == nil || s.name != name {
		if *s, err = c.find(name, c.rules.Payload || !byTopic); err != nil {
			return err
		}
	}
	if s.subject == "" || !byTopic {
		if err := c.findSubject(s, part, payload); err != nil {
			return err
		}
	}
	if c.rules.Payload {
		if err := s.parsed.Validate(payload, c.budget); err != nil {
			return fmt.Errorf("it does not match schema %s of subject %q: %w", name, s.subject, err)
		}
	}
	return nil
}

func (c *Check) find(name schemas.Name, parse bool) (named, error) {
	s := named{name: name, ids: []int32{name.ID}}
	if name.ID == 0 {
		s.ids = slices.Clone(c.state.WithGUID(name.GUID))
	}
	s.ids = slices.DeleteFunc(s.ids, func(id int32) bool { return c.state.Schema(id) == nil })
	if len(s.ids) > 0 && parse {
		var err error
		if s.parsed, err = c.registry.parsed(c.state, s.ids[0]); err != nil {
			return named{}, err
		}
	}
	return s, nil
}

// findSubject sets s.subject to the one that the topic's strategy names, if that has the schema.
func (c *Check) findSubject(s *named, part schemas.Part, payload []byte) error {
	strategy := c.rules.Strategies[part]
	if strategy == configs.ByTopicName {
		return c.findIn(s, part.Subject(c.topic))
	}
	if s.parsed == nil {
		return miss{name: s.name}
	}

	// A Protobuf message that is nested beside a map may have several names, and one is enough.
	names, err := s.parsed.RecordNames(payload, c.budget)
	for _, subject := range names {
		if strategy == configs.ByTopicRecordName {
			subject = c.topic + "-" + subject
		}
		err = c.findIn(s, subject)
		if err == nil {
			break
		}
	}
	return err
}

// findIn sets s.subject if the subject has the schema.
func (c *Check) findIn(s *named, subject string) error {
	for _, id := range s.ids {
		if _, found := slices.BinarySearch(c.state.Schema(id).Subjects, subject); found {
			s.subject = subject
			return nil
		}
	}
	return miss{s.name, subject}
}

// invalidRecords counts by topic.
type invalidRecords struct {
	mu     sync.Mutex
	counts map[string]int64 // guarded by mu
}

// Count adds the invalid records to the metric.
func (c *Check) Count() {
	all := &c.registry.invalid
	all.mu.Lock()
	defer all.mu.Unlock()

	if all.counts == nil {
		all.counts = map[string]int64{}
	}
	all.counts[c.topic] += c.invalid
}

// Stats is the registry's part of the metrics.
type Stats struct {
	Bytes, MaxBytes int64
	// Invalid counts the records by topic. It has each topic with validation.
	Invalid map[string]int64
}

// Stats forgets the topics that have no validation any more.
func (r *Registry) Stats() Stats {
	view := r.deps.Meta.View()
	s := Stats{view.Registry().Bytes(), r.deps.Configs.Broker().Number(configs.SchemasMaxBytesKey), map[string]int64{}}
	r.invalid.mu.Lock()
	defer r.invalid.mu.Unlock()
	for t := range view.Topics() {
		if configs.Validates(t.Configs) {
			s.Invalid[t.Name] = r.invalid.counts[t.Name]
		}
	}
	r.invalid.counts = maps.Clone(s.Invalid)
	return s
}
