//go:build chart && linux

package charttest

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// image is an unpacked container image.
type image struct {
	root   string
	name   string // as if it had been pushed to the repository
	Config struct {
		User            string
		Env, Entrypoint []string
	}
}

// unpackImage unpacks an OCI archive of one platform into the directory root.
func unpackImage(archive, root string) (*image, error) {
	layout := root + ".oci"
	if err := untar(archive, layout); err != nil {
		return nil, err
	}

	type descriptor struct {
		Digest      string
		Annotations map[string]string
	}
	blob := func(d descriptor) string {
		return filepath.Join(layout, "blobs", strings.Replace(d.Digest, ":", "/", 1))
	}

	var tags, platforms struct{ Manifests []descriptor }
	if err := readJSON(filepath.Join(layout, "index.json"), &tags); err != nil {
		return nil, err
	}
	if err := readJSON(blob(tags.Manifests[0]), &platforms); err != nil {
		return nil, err
	}

	var manifest struct {
		Config descriptor
		Layers []descriptor
	}
	if err := readJSON(blob(platforms.Manifests[0]), &manifest); err != nil {
		return nil, err
	}

	tag := tags.Manifests[0].Annotations["org.opencontainers.image.ref.name"]
	unpacked := &image{root: root, name: repository + ":" + tag}
	return unpacked, errors.Join(readJSON(blob(manifest.Config), unpacked), untar(blob(manifest.Layers[0]), root))
}

func untar(archive, dir string) error {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	_, err := output(exec.Command("tar", "--numeric-owner", "-xf", archive, "-C", dir))
	return err
}

func readJSON(path string, into any) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}
