package table

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"regexp"
	"strconv"
	"strings"
	"sync"
)

const (
	dataDir     = "data/"
	metadataDir = "metadata/"
	// manifestDir is apart from the versions, which each commit lists.
	manifestDir = "metadata/manifests/"

	hintName = metadataDir + "version-hint.text"
	// probePrefix begins the name of the object with which CheckWritable tests the store.
	probePrefix = metadataDir + "millrace-probe-"
)

// fileKind is where the files of one kind lie, and how their names end.
type fileKind struct{ dir, suffix string }

var (
	dataKind     = fileKind{dataDir, ".parquet"}
	manifestKind = fileKind{manifestDir, ".avro"}
	listKind     = fileKind{manifestDir, ".list.avro"}
)

// tableMarkLength is how much of the table's UUID is in the name of each file.
const tableMarkLength = 8

// newName returns a name for a file that only the given version of the table may add, in the form
// vVERSION-TABLE-RANDOM-CHECKSUM.
func (k fileKind) newName(tableUUID string, version int64, content []byte) string {
	return fmt.Sprintf("%sv%d-%s-%s-%s%s", k.dir, version, tableUUID[:tableMarkLength], randomPart(), checksum(content), k.suffix)
}

func checksum(content []byte) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE(content)) }

// isNameOf reports whether a name has the checksum of some content. Avro files have none of their own.
func isNameOf(name string, content []byte) bool {
	return strings.Contains(name, "-"+checksum(content)+".")
}

var filePattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?:data|metadata/manifests)/v([1-9][0-9]*)-([0-9a-f]{8})-[0-9a-f]{16}-[0-9a-f]{8}\.(?:parquet|avro|list\.avro)$`)
})

// writtenFor returns the version in a name that newName has made for this table, and false for any other.
func writtenFor(tableUUID, name string) (version int64, isOwn bool) {
	parts := filePattern().FindStringSubmatch(name)
	if parts == nil || parts[2] != tableUUID[:tableMarkLength] {
		return 0, false
	}

	version, err := strconv.ParseInt(parts[1], 10, 64)
	return version, err == nil
}

const (
	versionPrefix = metadataDir + "v"
	versionSuffix = ".metadata.json"
)

func versionName(version int64) string {
	return versionPrefix + strconv.FormatInt(version, 10) + versionSuffix
}

// parseVersionName is the reverse of versionName. Each commit calls it several times for every version file.
func parseVersionName(name string) (version int64, isVersion bool) {
	rest, hasPrefix := strings.CutPrefix(name, versionPrefix)
	digits, hasSuffix := strings.CutSuffix(rest, versionSuffix)
	if !hasPrefix || !hasSuffix || strings.HasPrefix(digits, "0") {
		return 0, false
	}

	number, err := strconv.ParseUint(digits, 10, 63)
	if err != nil {
		return 0, false
	}
	return int64(number), true
}

// isHidden reports whether an entry is one such as .keep or .DS_Store, with which a folder counts as empty.
func isHidden(entry string) bool { return strings.HasPrefix(entry, ".") }

func randomPart() string {
	var random [8]byte
	rand.Read(random[:])
	return hex.EncodeToString(random[:])
}
