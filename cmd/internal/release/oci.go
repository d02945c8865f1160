package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// The media types of the OCI image specification.
const (
	indexType    = "application/vnd.oci.image.index.v1+json"
	manifestType = "application/vnd.oci.image.manifest.v1+json"
	configType   = "application/vnd.oci.image.config.v1+json"
	layerType    = "application/vnd.oci.image.layer.v1.tar+gzip"
)

// descriptor refers to a blob of an OCI layout.
type descriptor struct {
	MediaType   string            `json:"mediaType"`
	Digest      string            `json:"digest"`
	Size        int               `json:"size"`
	Platform    map[string]string `json:"platform,omitempty"`
	Annotations map[string]string `json:"annotations,omitempty"`
}

// ociLayout collects the images of several platforms, as one image with one tag.
type ociLayout struct {
	created   time.Time
	files     map[string][]byte // by their paths in the layout
	manifests []descriptor      // one for each platform
}

func newOCILayout(created time.Time) *ociLayout {
	return &ociLayout{
		created: created,
		files:   map[string][]byte{"oci-layout": []byte(`{"imageLayoutVersion":"1.0.0"}`)},
	}
}

// addImage adds the image of a platform, whose file system is the tar file layer.
func (l *ociLayout) addImage(p platform, layer []byte, run runConfig) error {
	compressed, err := gzipLayer(layer)
	if err != nil {
		return err
	}
	layerBlob := l.addBlob(layerType, compressed)

	config, err := l.addJSON(configType, map[string]any{
		"created":      l.created,
		"os":           p.os,
		"architecture": p.arch,
		"config":       run,
		"rootfs":       map[string]any{"type": "layers", "diff_ids": []string{digest(layer)}},
	})
	if err != nil {
		return err
	}

	manifest, err := l.addJSON(manifestType, map[string]any{
		"schemaVersion": 2,
		"mediaType":     manifestType,
		"config":        config,
		"layers":        []descriptor{layerBlob},
	})
	if err != nil {
		return err
	}

	manifest.Platform = map[string]string{"os": p.os, "architecture": p.arch}
	l.manifests = append(l.manifests, manifest)
	return nil
}

func gzipLayer(layer []byte) ([]byte, error) {
	var compressed bytes.Buffer
	compressor := gzip.NewWriter(&compressed)
	if _, err := compressor.Write(layer); err != nil {
		return nil, err
	}
	if err := compressor.Close(); err != nil {
		return nil, err
	}
	return compressed.Bytes(), nil
}

// pack returns the layout as a tar file. Its index.json has a single entry, the index of all
// platforms, so that a tool need not be told which entry to copy.
func (l *ociLayout) pack(tag string) ([]byte, error) {
	platforms, err := l.addJSON(indexType, imageIndex(l.manifests...))
	if err != nil {
		return nil, err
	}
	platforms.Annotations = map[string]string{
		"org.opencontainers.image.ref.name": tag,
		"io.containerd.image.name":          "docker.io/library/millrace:" + tag, // the local name millrace:TAG
	}

	index, err := json.Marshal(imageIndex(platforms))
	if err != nil {
		return nil, err
	}
	l.files["index.json"] = index

	var entries []file
	for _, name := range slices.Sorted(maps.Keys(l.files)) {
		entries = append(entries, file{name, l.files[name]})
	}

	var packed bytes.Buffer
	archive := tar.NewWriter(&packed)
	if err := writeTarFiles(archive, entries, l.created); err != nil {
		return nil, err
	}
	err = archive.Close()
	return packed.Bytes(), err
}

func imageIndex(manifests ...descriptor) map[string]any {
	return map[string]any{"schemaVersion": 2, "mediaType": indexType, "manifests": manifests}
}

func (l *ociLayout) addJSON(mediaType string, value any) (descriptor, error) {
	data, err := json.Marshal(value)
	if err != nil {
		return descriptor{}, err
	}
	return l.addBlob(mediaType, data), nil
}

func (l *ociLayout) addBlob(mediaType string, data []byte) descriptor {
	blob := descriptor{MediaType: mediaType, Digest: digest(data), Size: len(data)}
	l.files[blobPath(blob.Digest)] = data
	return blob
}

func blobPath(digest string) string { return "blobs/" + strings.Replace(digest, ":", "/", 1) }

func digest(data []byte) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(data)) }
