package rows

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"golang.org/x/time/rate"

	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemacodec"
	"github.com/millrace/millrace/internal/schema/schemaformat/typed"
	"github.com/millrace/millrace/internal/timeutil"
)

// ErrRegistryUnavailable is wrapped by the errors that pass by waiting.
var ErrRegistryUnavailable = errors.New("the schema registry is unavailable")

// MissingSubjectError says that a new table has no schema to start from.
type MissingSubjectError struct{ Subject string }

func (e MissingSubjectError) Error() string {
	return fmt.Sprintf("the subject %s does not exist; register it, or use format: json", e.Subject)
}

var errNoText = errors.New("the response has no schema")

const (
	requestTimeout = 30 * time.Second

	// replicaLag is how long a replica of the registry gets to learn of a new schema.
	replicaLag = 2 * time.Second
	// waitInterval is how often old records wait for that in vain, or a backlog of garbage would never end.
	waitInterval = 30 * time.Second
	// missLife is how long the registry's word holds that it lacks a schema.
	missLife = 5 * time.Second
	// missesPerSecond bounds the requests for garbage that begins like ever new ids.
	missesPerSecond = 200
	maxMisses       = 10_000

	// maxSchemaBytes bounds the texts of the schemas in memory, each of which counts as minSchemaBytes or more.
	maxSchemaBytes = 4 << 20
	minSchemaBytes = 4 << 10
)

// registry finds the schemas of records. A bad record stays one forever, so only the registry's own word
// makes a fault. Any other failure is an error.
type registry struct {
	client schemaclient.Client

	found      map[schemas.Name]lookup
	foundBytes int

	misses       map[schemas.Name]miss
	missRate     *rate.Limiter
	waitedInVain time.Time
}

// lookup is the registry's word on a schema: a reader, or why records with that schema are bad.
type lookup struct {
	reader typed.Reader
	fault  error
	// isMissing says that the registry lacks the schema or one of its references, which can change.
	isMissing bool
	bytes     int
}

// miss is a lookup of a missing schema.
type miss struct {
	lookup
	at time.Time
}

func newRegistry(client schemaclient.Client) *registry {
	return &registry{
		client:   client.Within(requestTimeout).WithoutProxyErrors(),
		found:    map[schemas.Name]lookup{},
		misses:   map[schemas.Name]miss{},
		missRate: rate.NewLimiter(missesPerSecond, missesPerSecond),
	}
}

// latest returns the latest schema of a subject.
func (r *registry) latest(ctx context.Context, subject string) (lookup, error) {
	version, err := withText(r.client.Version(ctx, subject, schemas.Latest))
	if isNotFound(err) {
		return lookup{}, MissingSubjectError{subject}
	}
	if err != nil {
		return lookup{}, explain(ctx, "the subject "+subject, err)
	}
	return r.parse(ctx, version)
}

// named returns the schema of a record that has the timestamp written.
func (r *registry) named(ctx context.Context, name schemas.Name, written time.Time) (lookup, error) {
	if schema, known := r.found[name]; known {
		return schema, nil
	}
	if earlier, known := r.misses[name]; known && earlier.holdsFor(written, time.Now()) {
		return earlier.lookup, nil
	}

	schema, err := r.fetch(ctx, name)
	if schema.isMissing {
		schema, err = r.confirmMiss(ctx, name, schema, written)
	}
	if err != nil {
		return lookup{}, err
	}

	r.remember(name, schema)
	return schema, nil
}

// holdsFor reports whether a miss answers for a record. The producer of a later record may have
// registered the schema meanwhile.
func (m miss) holdsFor(written, now time.Time) bool {
	return now.Sub(m.at) < missLife && !isBetween(written, m.at, now)
}

// shouldWait reports whether a record's missing schema gets time to reach the registry's replicas. New
// records can always wait, since those behind them grow old meanwhile.
func (r *registry) shouldWait(written, now time.Time) bool {
	isNew := isBetween(written, now.Add(-replicaLag), now)
	return isNew || now.Sub(r.waitedInVain) >= waitInterval
}

// isBetween reports whether a record's timestamp, which has whole milliseconds, lies in a period.
func isBetween(written, start, end time.Time) bool {
	return !written.Before(start.Truncate(time.Millisecond)) && !written.After(end)
}

// confirmMiss asks again after a wait, if that is due. Otherwise it only keeps to missesPerSecond.
func (r *registry) confirmMiss(ctx context.Context, name schemas.Name, first lookup, written time.Time) (lookup, error) {
	if !r.shouldWait(written, time.Now()) {
		timeutil.Sleep(ctx, r.missRate.Reserve().Delay())
		return first, ctx.Err()
	}

	if !timeutil.Sleep(ctx, replicaLag) {
		return lookup{}, ctx.Err()
	}
	second, err := r.fetch(ctx, name)
	if second.isMissing {
		r.waitedInVain = time.Now()
	}
	return second, err
}

func (r *registry) remember(name schemas.Name, schema lookup) {
	if schema.isMissing {
		if len(r.misses) >= maxMisses {
			clear(r.misses)
		}
		r.misses[name] = miss{lookup: schema, at: time.Now()}
		return
	}

	schema.bytes = max(schema.bytes, minSchemaBytes)
	r.foundBytes += schema.bytes
	for other, evicted := range r.found {
		if r.foundBytes <= maxSchemaBytes {
			break
		}
		delete(r.found, other)
		r.foundBytes -= evicted.bytes
	}
	r.found[name] = schema
}

func (r *registry) fetch(ctx context.Context, name schemas.Name) (lookup, error) {
	version, err := withText(r.client.Named(ctx, name, ""))
	if isNotFound(err) {
		return lookup{fault: errors.New("the registry does not have this schema id"), isMissing: true}, nil
	}
	if err != nil {
		return lookup{}, explain(ctx, "schema "+name.String(), err)
	}
	return r.parse(ctx, version)
}

// parse fetches the references of a version, and makes its reader.
func (r *registry) parse(ctx context.Context, version schemas.Version) (lookup, error) {
	result := lookup{bytes: len(version.Schema)}

	// A cache goes by ids, which the answer for a GUID may lack. So schemas share none.
	var cache schemacodec.Cache
	parsed, err := cache.Parsed(version, func(reference schemas.Reference) (schemas.Version, error) {
		target, err := withText(r.client.Version(ctx, reference.Subject, reference.Version))
		result.bytes += len(target.Schema)
		return target, err
	})

	switch {
	case err == nil:
		result.reader, result.fault = parsed.NewReader()
	case isNotFound(err):
		result.fault = fmt.Errorf("the registry lacks a schema that it refers to: %w", err)
		result.isMissing = true
	case schemas.Has(err, schemas.InvalidSchema):
		result.fault = err
	default:
		return lookup{}, explain(ctx, fmt.Sprintf("the references of schema %d", version.ID), err)
	}
	return result, nil
}

// withText fails for a response that is some other program's JSON.
func withText(version schemas.Version, err error) (schemas.Version, error) {
	if err == nil && version.Schema == "" {
		return version, errNoText
	}
	return version, err
}

// isNotFound reports whether the registry says that it lacks something. A bare 404 may be a wrong URL.
func isNotFound(err error) bool {
	return schemas.Has(err, schemas.SchemaNotFound, schemas.SubjectNotFound, schemas.VersionNotFound)
}

// explain returns the error for a request that has brought no word on what was wanted.
func explain(ctx context.Context, wanted string, err error) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, schemas.ErrNoRegistry):
		return fmt.Errorf("%w; name a registry, or use format: json", err)
	case schemas.Has(err, http.StatusUnauthorized, http.StatusForbidden):
		return fmt.Errorf("the schema registry denies reading %s: %w; check the connector's login and rights", wanted, err)
	case schemaclient.LacksRoute(err):
		return fmt.Errorf("the schema registry does not know the request for %s: %w; check its URL", wanted, err)
	}
	return fmt.Errorf("%w: read %s: %w", ErrRegistryUnavailable, wanted, err)
}
