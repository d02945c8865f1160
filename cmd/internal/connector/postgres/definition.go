package postgres

import (
	"crypto/sha256"
	"fmt"
	"maps"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/millrace/millrace/cmd/internal/connector/postgres/pgdb"
)

// definition has what can alter a table's rows without a change in the stream.
type definition struct {
	OID uint32 `json:"oid"`
	// Columns and Key are hashes.
	Columns        string            `json:"columns"`
	Key            string            `json:"key"`
	ColumnsVersion string            `json:"columns_version"`
	Labels         map[uint32]string `json:"labels,omitempty"`
	// Parts has the table and each partition, by their OIDs.
	Parts map[uint32]storage `json:"parts"`

	// A stored definition may lack all the rest.

	// Sent and Excluded have the names and numbers of columns. LastColumn is the highest number of all.
	Sent       map[string]int `json:"sent,omitempty"`
	Excluded   map[int]string `json:"excluded,omitempty"`
	LastColumn int            `json:"last_column,omitempty"`
	// Filled has each [pgdb.Part.LastFilled] that is not 0.
	Filled map[uint32]int `json:"filled,omitempty"`
	// KeyForm is Key, but the same for all sizes of integers, as the records' keys are.
	KeyForm string `json:"key_form,omitempty"`
}

// storage has two fields of [pgdb.Part].
type storage struct {
	Filenode   uint32 `json:"filenode"`
	Attachment int64  `json:"attachment"`
}

func definitionOf(t pgdb.Table) definition {
	d := definition{
		OID:            t.OID,
		ColumnsVersion: t.ColumnsVersion,
		Labels:         t.Labels,
		Parts:          map[uint32]storage{},
		Sent:           map[string]int{},
		Excluded:       map[int]string{},
		Filled:         map[uint32]int{},
	}
	d.Key, d.KeyForm = hashesOfKey(t.Key)

	var columns []byte
	for _, c := range t.Columns {
		d.LastColumn = c.Number
		if t.Sends(c) {
			d.Sent[c.Name] = c.Number
			columns = fmt.Appendf(columns, "%d %q %d %d\n", c.Number, c.Name, c.TypeOID, c.Modifier)
		} else if !c.IsGenerated {
			d.Excluded[c.Number] = c.Name
		}
	}
	d.Columns = shortHash(columns)

	for _, part := range t.Parts {
		d.Parts[part.OID] = storage{Filenode: part.Filenode, Attachment: part.Attachment}
		if part.LastFilled != 0 {
			d.Filled[part.OID] = part.LastFilled
		}
	}
	return d
}

func hashesOfKey(columns []pgdb.KeyColumn) (exact, form string) {
	var key, widened []byte
	for _, c := range columns {
		key = fmt.Appendf(key, "%d %q %d %d\n", c.Number, c.Name, c.BaseType, c.Collation)

		if c.BaseType == pgtype.Int2OID || c.BaseType == pgtype.Int4OID {
			c.BaseType = pgtype.Int8OID
		}
		widened = fmt.Appendf(widened, "%d %q %d\n", c.Number, c.Name, c.BaseType)
	}
	return shortHash(key), shortHash(widened)
}

func shortHash(data []byte) string { return fmt.Sprintf("%.8x", sha256.Sum256(data)) }

// isPartitioned reports whether the table has no storage of its own.
func (d definition) isPartitioned() bool { return d.OID != 0 && d.Parts[d.OID].Filenode == 0 }

func (d definition) equal(other definition) bool {
	hasSameColumns := d.Columns == other.Columns && d.ColumnsVersion == other.ColumnsVersion && maps.Equal(d.Labels, other.Labels)
	hasSameColumns = hasSameColumns && maps.Equal(d.Excluded, other.Excluded)
	hasSameKey := d.Key == other.Key && d.KeyForm == other.KeyForm
	return d.OID == other.OID && hasSameKey && hasSameColumns && maps.Equal(d.Parts, other.Parts)
}

// keepsValuesOf reports whether the rows have no value that they lacked under an earlier definition, unless
// they were rewritten.
func (d definition) keepsValuesOf(was definition) bool {
	if was.Sent == nil {
		// It was stored without its columns, and does not tell.
		return false
	}

	for name, number := range d.Sent {
		isAdded := was.Sent[name] == 0 && number > was.LastColumn
		if was.Sent[name] != number && !isAdded {
			return false
		}
	}

	for oid, number := range d.Filled {
		if number > was.Filled[oid] {
			return false
		}
	}
	return true
}

// isRewrittenSince reports whether the table or one of its partitions has new storage.
func (d definition) isRewrittenSince(was definition) bool {
	for oid, part := range d.Parts {
		if earlier, existed := was.Parts[oid]; existed && earlier.Filenode != part.Filenode {
			return true
		}
	}
	return false
}
