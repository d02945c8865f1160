package structure

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	core = "replication/internal"
	// testArea may import every other area.
	testArea = "testing"
	maxAreas = 15
)

// listedName matches the first word of a row in a package comment's table.
var listedName = regexp.MustCompile(`(?m)^//\t([a-z]+)  `)

// listedIn returns the names in the tables of a directory's doc.go, from the top.
func listedIn(t *testing.T, dir string) (names []string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, dir, "doc.go"))
	if err != nil {
		t.Fatal(err)
	}

	for _, match := range listedName.FindAllStringSubmatch(string(text), -1) {
		names = append(names, match[1])
	}
	return names
}

// areaOf returns the area of replication that holds a package, or "".
func areaOf(pkg string) string {
	rest, below := strings.CutPrefix(pkg, core+"/")
	if !below {
		return ""
	}
	area, _, _ := strings.Cut(rest, "/")
	return area
}

// TestAreasImportOneWay takes the order of the areas from the comment that tells it to readers.
func TestAreasImportOneWay(t *testing.T) {
	order := append([]string{testArea}, listedIn(t, core)...)
	if len(order) > maxAreas {
		t.Errorf("%s has %d areas, more than %d", core, len(order), maxAreas)
	}

	for _, p := range sourceTree(t) {
		from := areaOf(p.dir)
		if from == "" {
			continue
		}
		if !slices.Contains(order, from) {
			t.Errorf("%s is in no area that %s/doc.go lists", p.dir, core)
			continue
		}

		for _, imported := range p.imports {
			to := areaOf(imported)
			if to != "" && slices.Index(order, to) < slices.Index(order, from) {
				t.Errorf("%s imports %s, but %s stands above %s in %s/doc.go", p.dir, imported, to, from, core)
			}
		}
	}
}

func TestAreasListTheirPackages(t *testing.T) {
	for _, p := range sourceTree(t) {
		parent, name := path.Split(p.dir)
		if areaOf(p.dir) == "" || parent == core+"/" {
			continue
		}
		if !slices.Contains(listedIn(t, parent), name) {
			t.Errorf("%sdoc.go does not list %s", parent, name)
		}
	}
}

// listingFolders have a doc.go that names exactly the folders in them.
var listingFolders = []string{
	"cmd/internal", "internal", "server/internal", "server/internal/auth", "server/internal/http", "server/internal/queue",
}

func TestFoldersListWhatIsInThem(t *testing.T) {
	for _, dir := range listingFolders {
		var found []string
		for _, p := range sourceTree(t) {
			if rest, below := strings.CutPrefix(p.dir, dir+"/"); below {
				name, _, _ := strings.Cut(rest, "/")
				found = append(found, name)
			}
		}
		slices.Sort(found)
		found = slices.Compact(found)

		listed := listedIn(t, dir)
		slices.Sort(listed)
		if !slices.Equal(listed, found) {
			t.Errorf("%s/doc.go lists\n%v\nbut the folder has\n%v", dir, listed, found)
		}
	}
}
