package table

import (
	"math"
	"testing"
)

func TestVersionNamesAreReadBack(t *testing.T) {
	for _, want := range []int64{1, 10, math.MaxInt64} {
		version, isVersion := parseVersionName(versionName(want))
		if !isVersion || version != want {
			t.Errorf("%s gives %d, %t", versionName(want), version, isVersion)
		}
	}
}

// Upkeep deletes version files, so it must not take another program's file for one.
func TestSimilarNamesAreNoVersions(t *testing.T) {
	for _, name := range []string{
		"metadata/v.metadata.json",
		"metadata/v0.metadata.json",
		"metadata/v07.metadata.json",
		"metadata/v+7.metadata.json",
		"metadata/v-7.metadata.json",
		"metadata/v1_0.metadata.json",
		"metadata/v9223372036854775808.metadata.json",
		"metadata/v7.gz.metadata.json",
		"metadata/v7.metadata.json.bak",
		"metadata/v7",
		"7.metadata.json",
	} {
		version, isVersion := parseVersionName(name)
		if isVersion {
			t.Errorf("%s is taken for version %d", name, version)
		}
	}
}
