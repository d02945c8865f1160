package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/server/security"
)

type tarEntry struct {
	*tar.Header
	data []byte
}

func readTar(t *testing.T, packed []byte) map[string]tarEntry {
	t.Helper()
	entries := map[string]tarEntry{}
	archive := tar.NewReader(bytes.NewReader(packed))
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return entries
		}
		must(t, err)

		data, err := io.ReadAll(archive)
		must(t, err)
		entries[header.Name] = tarEntry{header, data}
	}
}

func gunzip(t *testing.T, compressed []byte) []byte {
	t.Helper()
	reader, err := gzip.NewReader(bytes.NewReader(compressed))
	must(t, err)
	data, err := io.ReadAll(reader)
	must(t, err)
	return data
}

// twoPlatforms returns the image and the chart of a release whose binaries hold their architecture.
func twoPlatforms(t *testing.T) (image, chart file) {
	t.Helper()
	r := &release{version: "v1.2.3", publicCAs: []byte("CAs"), modified: time.Unix(1_800_000_000, 0).UTC()}
	layout := newOCILayout(r.modified)
	for _, arch := range []string{"amd64", "arm64"} {
		stage := t.TempDir()
		for _, name := range []string{"millrace", "LICENSE", noticesFile} {
			must(t, os.WriteFile(filepath.Join(stage, name), []byte(arch), 0o600))
		}
		layer, err := r.imageLayer(stage)
		must(t, err)
		must(t, layout.addImage(platform{"linux", arch}, layer, imageRunConfig))
	}

	files, err := r.imageAndChart(layout)
	must(t, err)
	return files[0], files[1]
}

func TestImageHasEachLinuxPlatform(t *testing.T) {
	image, _ := twoPlatforms(t)
	layout := readTar(t, image.data)
	blob := func(d descriptor) []byte {
		t.Helper()
		data := layout[blobPath(d.Digest)].data
		if len(data) != d.Size || digest(data) != d.Digest {
			t.Fatalf("no blob matches %+v", d)
		}
		return data
	}

	var tags, platforms struct{ Manifests []descriptor }
	must(t, json.Unmarshal(layout["index.json"].data, &tags))
	must(t, json.Unmarshal(blob(tags.Manifests[0]), &platforms))
	tag := tags.Manifests[0].Annotations["org.opencontainers.image.ref.name"]
	if image.name != "millrace_1.2.3.oci.tar" || tag != "v1.2.3" || len(platforms.Manifests) != 2 {
		t.Fatalf("%s has the tag %q and %d platforms", image.name, tag, len(platforms.Manifests))
	}

	for _, entry := range platforms.Manifests {
		var manifest struct {
			Config descriptor
			Layers []descriptor
		}
		must(t, json.Unmarshal(blob(entry), &manifest))
		layer := gunzip(t, blob(manifest.Layers[0]))
		if !bytes.Contains(blob(manifest.Config), []byte(digest(layer))) {
			t.Error("the configuration lacks the digest of the unpacked layer")
		}

		files := readTar(t, layer)
		binary := files["usr/bin/millrace"]
		if string(binary.data) != entry.Platform["architecture"] || binary.Mode != 0o755 {
			t.Errorf("%v has the binary of %s, with mode %o", entry.Platform, binary.data, binary.Mode)
		}
		if owner := files["var/lib/millrace/"].Uid; owner != imageUser {
			t.Errorf("the data directory belongs to %d, want %d", owner, imageUser)
		}
	}
}

func TestImageAndChartAreReproducible(t *testing.T) {
	firstImage, firstChart := twoPlatforms(t)
	image, chart := twoPlatforms(t)
	if !bytes.Equal(firstImage.data, image.data) || !bytes.Equal(firstChart.data, chart.data) {
		t.Error("two runs give different bytes")
	}

	description := readTar(t, gunzip(t, chart.data))["millrace/Chart.yaml"].data
	if chart.name != "millrace-1.2.3.tgz" || !bytes.Contains(description, []byte(`appVersion: "v1.2.3"`)) {
		t.Errorf("%s has the description:\n%s", chart.name, description)
	}
}

// dockerfileImage returns how the Dockerfile's last stage is run, and the files that it copies.
func dockerfileImage(t *testing.T) (run runConfig, files []string) {
	text, err := os.ReadFile(filepath.Join(checkout, "cmd/millrace/Dockerfile"))
	must(t, err)
	_, stage, _ := strings.Cut(strings.ReplaceAll(string(text), "\\\n", ""), "FROM scratch\n")

	run = runConfig{ExposedPorts: map[string]struct{}{}, Volumes: map[string]struct{}{}, Labels: map[string]string{}}
	for line := range strings.Lines(stage) {
		instruction, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		words := strings.Fields(rest)
		switch instruction {
		case "USER":
			run.User = rest
		case "ENV":
			run.Env = words
		case "ENTRYPOINT":
			must(t, json.Unmarshal([]byte(rest), &run.Entrypoint))
		case "CMD":
			must(t, json.Unmarshal([]byte(rest), &run.Cmd))
		case "VOLUME":
			run.Volumes[rest] = struct{}{}
		case "EXPOSE":
			for _, port := range words {
				run.ExposedPorts[port+"/tcp"] = struct{}{}
			}
		case "LABEL":
			for _, label := range words {
				key, value, _ := strings.Cut(label, "=")
				run.Labels[key] = strings.Trim(value, `"`)
			}
		case "COPY":
			files = append(files, copiedFiles(words)...)
		}
	}
	return run, files
}

// copiedFiles returns the paths that the arguments of a COPY create in the image.
func copiedFiles(words []string) (paths []string) {
	target := words[len(words)-1]
	if !strings.HasSuffix(target, "/") {
		return []string{target}
	}

	for _, source := range words[:len(words)-1] {
		// A directory gives its content, which the instruction does not name.
		isDirectory := strings.HasSuffix(source, "/")
		if !strings.HasPrefix(source, "--") && !isDirectory {
			paths = append(paths, target+filepath.Base(source))
		}
	}
	return paths
}

func TestImageIsThatOfTheDockerfile(t *testing.T) {
	run, copied := dockerfileImage(t)
	if diff := cmp.Diff(run, imageRunConfig); diff != "" {
		t.Errorf("(-Dockerfile +release)\n%s", diff)
	}

	stage := t.TempDir()
	for _, name := range []string{"millrace", "LICENSE", noticesFile} {
		must(t, os.WriteFile(filepath.Join(stage, name), nil, 0o600))
	}
	layer, err := new(release).imageLayer(stage)
	must(t, err)

	entries := readTar(t, layer)
	for _, path := range copied {
		if entries[path[1:]].Header == nil && entries[path[1:]+"/"].Header == nil {
			t.Errorf("the image lacks %s; it has %q", path, slices.Sorted(maps.Keys(entries)))
		}
	}
}

func TestImageHasATemporaryDirectoryForEveryUser(t *testing.T) {
	var layer bytes.Buffer
	archive := tar.NewWriter(&layer)
	must(t, writeImageDirectories(archive, time.Time{}))
	must(t, archive.Close())

	tmp, found := readTar(t, layer.Bytes())["tmp/"]
	if !found || tmp.Mode != 0o1777 {
		t.Errorf("/tmp is %+v, want a directory with the mode 1777", tmp.Header)
	}

	dockerfile, err := os.ReadFile(filepath.Join(checkout, "cmd/millrace/Dockerfile"))
	must(t, err)
	for _, step := range []string{"mkdir -m 1777 /out/top/tmp ", "COPY --from=build /out/top/ /\n"} {
		if !bytes.Contains(dockerfile, []byte(step)) {
			t.Errorf("the Dockerfile lacks %q", step)
		}
	}
}

func TestCABundleIsChecked(t *testing.T) {
	dir := security.Dir(t.TempDir())
	must(t, dir.InitKubernetes(security.Release{Name: "log", Namespace: "events"}))
	ca, err := readPublicCAs(dir.CAFile())
	must(t, err)

	key, err := os.ReadFile(filepath.Join(string(dir), "ca", "ca.key"))
	must(t, err)
	withKey := filepath.Join(t.TempDir(), "both.pem")
	must(t, os.WriteFile(withKey, slices.Concat(ca, key), 0o600))

	for bundle, want := range map[string]string{"absent.pem": "absent.pem", "main.go": "no certificate", withKey: "a private key"} {
		_, err := parseArgs(t.Context(), checkout, []string{"-version", "v1.0.0", "-ca-bundle", bundle})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", bundle, err, want)
		}
	}
}
