package schemacodec

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemaformat"
	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// parseStrictly parses the source of a new schema.
func parseStrictly(source schemaformat.Source) (*schemaformat.Schema, error) {
	source.Lax = false
	parsed, err := schemaformat.Parse(source)
	switch {
	case err == nil:
		return parsed, nil
	case len(source.Text) > schemaformat.MaxSchemaBytes:
		return nil, schemas.Errorf(schemas.TooLarge, "%v", err)
	}
	return nil, schemas.Errorf(schemas.InvalidSchema, "invalid schema: %v", err)
}

// sourceOf collects what a version refers to. The source is lax, as for a schema that a registry has stored.
func sourceOf(v schemas.Version, find Finder) (schemaformat.Source, error) {
	find = remembering(find)
	source := schemaformat.Source{Type: schemaformat.Type(v.Type()), Text: v.Schema, Lax: true}

	imports, err := schemas.Imports(v.References, find)
	if err != nil {
		return source, err
	}
	for _, i := range imports {
		source.References = append(source.References, schemaformat.Reference(i))
	}

	source.Tree, err = core.FetchTree(addressesOf(v), func(a core.Address) (string, []core.Address, error) {
		target, err := find(schemas.Reference(a))
		return target.Schema, addressesOf(target), err
	})
	return source, err
}

func addressesOf(v schemas.Version) (addresses []core.Address) {
	for _, r := range v.References {
		addresses = append(addresses, core.Address(r))
	}
	return addresses
}

// remembering returns a Finder that asks find once for each version.
func remembering(find Finder) Finder {
	found := map[schemas.Place]schemas.Version{}
	return func(r schemas.Reference) (schemas.Version, error) {
		if v, known := found[r.Place()]; known {
			return v, nil
		}

		v, err := find(r)
		if err == nil {
			found[r.Place()] = v
		}
		return v, err
	}
}

// Identity hashes what an id means. It covers the identities of the references, because a version's
// number can be used again after a permanent deletion. Registries store it, so it never changes.
//
// The order of references decides between two definitions of a name. For Protobuf, whose imports have
// no order, it counts only by what the names then mean.
func Identity(s *schemaformat.Schema, references []schemas.Reference, find func(schemas.Reference) (schemas.Version, error), of func(schemas.Reference) [32]byte) [32]byte {
	lines := referenceLines(references, of)
	if s.Type() == schemaformat.Protobuf {
		_, _ = schemas.Imports(references, func(r schemas.Reference) (schemas.Version, error) { // it has succeeded for Parse
			lines = append(lines, fmt.Sprintf(" %x=%x", r.Name, of(r)))
			return find(r)
		})
		slices.Sort(lines)
	}
	return sha256.Sum256(fmt.Appendf(nil, "%x%s", s.Fingerprint(), strings.Join(lines, "")))
}

// referenceLines returns what an identity hashes of each direct reference.
func referenceLines(references []schemas.Reference, of func(schemas.Reference) [32]byte) (lines []string) {
	for _, r := range references {
		lines = append(lines, fmt.Sprintf(" %x %x %d %x", r.Name, r.Subject, r.Version, of(r)))
	}
	return lines
}

// cacheBytes bounds the texts of a Cache's schemas, each with its references and at least 1 KiB.
const cacheBytes = 8 << 20

// Cache keeps the parsed schemas of one registry. The zero value is ready for concurrent use.
type Cache struct {
	parsing sync.Mutex // so that many callers do not parse the same at once
	mu      sync.RWMutex
	entries map[schemas.Name]cached // guarded by mu
	bytes   int                     // guarded by mu
}

// cached is a parsed schema, or why the text does not parse.
type cached struct {
	schema *schemaformat.Schema
	fault  error
	bytes  int
}

// cacheKey returns a version's id, or its GUID if the registry has not told the id.
func cacheKey(v schemas.Version) schemas.Name {
	if v.ID != 0 {
		return schemas.Name{ID: v.ID}
	}

	guid, _ := schemas.ParseGUID(v.GUID) // The Decoder has set a valid one.
	return schemas.Name{GUID: guid}
}

func (c *Cache) get(key schemas.Name) (cached, bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	entry, known := c.entries[key]
	return entry, known
}

// Parsed returns a registered version, parsed. It calls find only if it has to parse. For a text that
// an import has kept although it does not parse, the error is an *UnparsedError.
func (c *Cache) Parsed(v schemas.Version, find func(schemas.Reference) (schemas.Version, error)) (*schemaformat.Schema, error) {
	key := cacheKey(v)
	if entry, known := c.get(key); known {
		return entry.schema, entry.fault
	}
	source, err := sourceOf(v, find)
	if err != nil {
		return nil, err
	}

	c.parsing.Lock()
	defer c.parsing.Unlock()
	if entry, known := c.get(key); known {
		// Another caller has parsed it meanwhile.
		return entry.schema, entry.fault
	}

	entry := cached{bytes: max(len(v.Schema), 1<<10)}
	entry.bytes += referredBytes(source)
	entry.schema, err = schemaformat.Parse(source)
	if err != nil {
		entry.fault = &UnparsedError{ID: v.ID, Cause: err}
	}
	c.add(key, entry)
	return entry.schema, entry.fault
}

// referredBytes returns the size of the texts that a source refers to.
func referredBytes(source schemaformat.Source) int {
	bytes := 0
	for _, ref := range source.References {
		bytes += len(ref.Text)
	}
	return max(bytes, source.Tree.Bytes)
}

// add evicts at random, which needs no bookkeeping by readers.
func (c *Cache) add(key schemas.Name, entry cached) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for other, e := range c.entries {
		if c.bytes+entry.bytes <= cacheBytes {
			break
		}
		delete(c.entries, other)
		c.bytes -= e.bytes
	}
	if c.entries == nil {
		c.entries = map[schemas.Name]cached{}
	}
	c.entries[key], c.bytes = entry, c.bytes+entry.bytes
}
