package recordexec

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
)

// maxKeyBytes is the size of the longest key that is passed in a variable.
const maxKeyBytes = 4 << 10

// keyVariable begins the entry of the record's key.
const keyVariable = "RECORD_KEY="

// variables returns the inherited variables, and those that describe a record. Of two entries with
// one name, a command gets the later.
func variables(inherited []string, record *kgo.Record, delivery int) []string {
	// A worker may be started by another's command, whose key must not stand in for a missing one.
	all := slices.DeleteFunc(slices.Clone(inherited), func(entry string) bool {
		return strings.HasPrefix(entry, keyVariable)
	})

	all = append(all,
		"RECORD_TOPIC="+record.Topic,
		"RECORD_PARTITION="+strconv.Itoa(int(record.Partition)),
		"RECORD_OFFSET="+strconv.FormatInt(record.Offset, 10),
		"RECORD_DELIVERY="+strconv.Itoa(delivery),
	)
	if fitsVariable(record.Key) {
		all = append(all, keyVariable+string(record.Key))
	}
	return all
}

// fitsVariable reports whether a key is text that a variable can hold unchanged.
func fitsVariable(key []byte) bool {
	if key == nil || len(key) > maxKeyBytes {
		return false
	}
	return utf8.Valid(key) && !bytes.ContainsRune(key, 0)
}
