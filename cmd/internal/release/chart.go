package main

import (
	"bytes"
	"maps"
	"slices"

	"github.com/millrace/millrace/cmd/internal/generate"
)

// packedChart returns the Helm chart under the name, and in the form, that "helm package" gives it.
func (r *release) packedChart() (file, error) {
	chart := generate.Chart{Version: r.version}
	files, err := chart.Files()
	if err != nil {
		return file{}, err
	}

	var entries []file
	for _, name := range slices.Sorted(maps.Keys(files)) {
		entries = append(entries, file{"millrace/" + name, files[name]})
	}

	var packed bytes.Buffer
	err = writeTarGzip(&packed, entries, r.modified)
	return file{"millrace-" + chart.ChartVersion() + ".tgz", packed.Bytes()}, err
}
