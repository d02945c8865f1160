package generate

import (
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/millrace/millrace/internal/rules/strayfile"
)

// chartFiles are all files of the chart but Chart.yaml. Without "all:", those whose names begin
// with an underscore would be left out.
//
//go:embed all:chart
var chartFiles embed.FS

// Chart is the Helm chart.
type Chart struct {
	// Version is that of Millrace, such as v0.3.0 or devel.
	Version string
}

var (
	// semanticVersion matches the versions that Helm accepts for a chart.
	semanticVersion = regexp.MustCompile(
		`^(0|[1-9]\d*)(\.(0|[1-9]\d*)){2}(-` + prereleasePart + `(\.` + prereleasePart + `)*)?(\+[0-9A-Za-z-]+(\.[0-9A-Za-z-]+)*)?$`)
	notInBuildMetadata = regexp.MustCompile(`[^0-9A-Za-z-]+`)
	notInImageTag      = regexp.MustCompile(`[^0-9A-Za-z_.-]+`)
)

const prereleasePart = `(0|[1-9]\d*|\d*[A-Za-z-][0-9A-Za-z-]*)`

// ChartVersion returns the chart's version, which is 0.0.0+VERSION for a build without a tag.
func (c Chart) ChartVersion() string {
	number := strings.TrimPrefix(c.Version, "v")
	if semanticVersion.MatchString(number) {
		return number
	}
	return "0.0.0+" + notInBuildMetadata.ReplaceAllString(c.Version, "-")
}

// ImageTag returns the tag of the image that the chart runs by default.
func (c Chart) ImageTag() string {
	return notInImageTag.ReplaceAllString(c.Version, "_")
}

// Files returns the chart's files by their paths, with slashes.
func (c Chart) Files() (map[string][]byte, error) {
	files := map[string][]byte{"Chart.yaml": render("Chart.yaml", YAML, c).Text}

	err := fs.WalkDir(chartFiles, "chart", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || strayfile.Is(entry) {
			return err
		}

		content, err := chartFiles.ReadFile(name)
		if err != nil {
			return err
		}
		files[strings.TrimPrefix(name, "chart/")] = content
		return nil
	})
	return files, err
}

// ErrNotEmpty is the error of writing the chart to a directory that has files.
var ErrNotEmpty = errors.New("is not empty, and nothing is overwritten")

// Write writes the chart into a directory that is absent or empty. Files of another version must
// not stay beside it, since Helm renders every template that it finds.
func (c Chart) Write(dir string) error {
	entries, err := strayfile.ReadDirWithout(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(entries) > 0 {
		return fmt.Errorf("%s %w", dir, ErrNotEmpty)
	}

	files, err := c.Files()
	if err != nil {
		return err
	}
	for name, content := range files {
		path := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, content, 0o644); err != nil {
			return err
		}
	}
	return nil
}
