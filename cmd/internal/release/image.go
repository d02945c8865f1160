package main

import (
	"archive/tar"
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"
)

// This file says what the image holds, which is what cmd/millrace/Dockerfile puts into it.

const (
	// imageUser is the id of the user and the group that run the broker.
	imageUser    = 65532
	imageDataDir = "/var/lib/millrace"
	// imageTempDir is where "millrace dev" keeps its data.
	imageTempDir = "/tmp"
)

// runConfig is how an image is run: the member "config" of an OCI image configuration.
type runConfig struct {
	User         string
	Env          []string
	Entrypoint   []string
	Cmd          []string
	ExposedPorts map[string]struct{}
	Volumes      map[string]struct{}
	Labels       map[string]string
}

var imageRunConfig = runConfig{
	User: fmt.Sprintf("%d:%[1]d", imageUser),
	Env: []string{
		"PATH=/usr/bin",
		"MILLRACE_DATA_DIR=" + imageDataDir,
		"MILLRACE_KAFKA_ADDR=0.0.0.0:9092",
		"MILLRACE_RPC_ADDR=0.0.0.0:33145",
		"MILLRACE_HTTP_ADDR=0.0.0.0:9644",
	},
	Entrypoint:   []string{"millrace"},
	Cmd:          []string{"server"},
	ExposedPorts: map[string]struct{}{"9092/tcp": {}, "9644/tcp": {}, "33145/tcp": {}},
	Volumes:      map[string]struct{}{imageDataDir: {}},
	Labels: map[string]string{
		"org.opencontainers.image.title":    "Millrace",
		"org.opencontainers.image.source":   "https://" + module,
		"org.opencontainers.image.licenses": "Apache-2.0",
	},
}

// imageLayer returns the file system of the image as a tar file, from the staged files of a Linux
// platform.
func (r *release) imageLayer(stage string) ([]byte, error) {
	files := []file{{"etc/ssl/certs/ca-certificates.crt", r.publicCAs}}
	for _, name := range []string{"usr/bin/millrace", "usr/share/doc/millrace/LICENSE", "usr/share/doc/millrace/" + noticesFile} {
		data, err := os.ReadFile(filepath.Join(stage, path.Base(name)))
		if err != nil {
			return nil, err
		}
		files = append(files, file{name, data})
	}

	var layer bytes.Buffer
	archive := tar.NewWriter(&layer)
	if err := writeImageDirectories(archive, r.modified); err != nil {
		return nil, err
	}
	if err := writeTarFiles(archive, files, r.modified); err != nil {
		return nil, err
	}
	err := archive.Close()
	return layer.Bytes(), err
}

// writeImageDirectories adds the image's directories, whose modes would otherwise depend on the
// program that unpacks it.
func writeImageDirectories(archive *tar.Writer, modified time.Time) error {
	directories := []string{
		"/etc", "/etc/ssl", "/etc/ssl/certs",
		imageTempDir,
		"/usr", "/usr/bin", "/usr/share", "/usr/share/doc", "/usr/share/doc/millrace",
		"/var", "/var/lib", imageDataDir,
	}
	for _, dir := range directories {
		header := &tar.Header{Typeflag: tar.TypeDir, Name: dir[1:] + "/", Mode: 0o755, ModTime: modified}

		switch dir {
		case imageDataDir:
			// A new volume takes its owner from the empty data directory.
			header.Uid = imageUser
			header.Gid = imageUser
		case imageTempDir:
			// Everybody may write here, since a container can be run as another user than the image's.
			header.Mode = 0o1777
		}

		if err := archive.WriteHeader(header); err != nil {
			return err
		}
	}
	return nil
}

// systemCABundles are where Debian, Red Hat, SUSE, and Alpine and macOS keep the public CAs.
var systemCABundles = []string{
	"/etc/ssl/certs/ca-certificates.crt",
	"/etc/pki/tls/certs/ca-bundle.crt",
	"/etc/ssl/ca-bundle.pem",
	"/etc/ssl/cert.pem",
}

// readPublicCAs returns the content of a PEM file of CAs, or for "" that of the system's.
func readPublicCAs(name string) ([]byte, error) {
	if name == "" {
		return readSystemCAs()
	}

	bundle, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	if !x509.NewCertPool().AppendCertsFromPEM(bundle) {
		return nil, fmt.Errorf("%s has no certificate in PEM", name)
	}
	if strings.Contains(string(bundle), "PRIVATE KEY-----") {
		return nil, fmt.Errorf("%s has a private key, which everybody with the image could read", name)
	}
	return bundle, nil
}

func readSystemCAs() ([]byte, error) {
	for _, name := range systemCABundles {
		if _, err := os.Stat(name); err == nil {
			return readPublicCAs(name)
		}
	}
	return nil, errors.New("this system has no file of public CAs: name one, or leave the image out with -image=false")
}
