package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"time"
)

// file is an artifact, or an entry of an archive.
type file struct {
	name string
	data []byte
}

// mode does not depend on the builder's umask or file system, so archives are reproducible.
func (f file) mode() fs.FileMode {
	if name := path.Base(f.name); name == "millrace" || name == "millrace.exe" {
		return 0o755
	}
	return 0o644
}

// archive packs the staged files under one directory, which has the archive's name.
func (r *release) archive(p platform, stage string) (file, error) {
	top := fmt.Sprintf("millrace_%s_%s_%s", fileVersion(r.version), p.os, p.arch)
	staged := os.DirFS(stage)
	var entries []file
	err := fs.WalkDir(staged, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(staged, name)
		entries = append(entries, file{path.Join(top, name), data})
		return err
	})
	if err != nil {
		return file{}, err
	}
	extension, pack := ".tar.gz", writeTarGzip
	if p.os == "windows" {
		extension, pack = ".zip", writeZip
	}
	var packed bytes.Buffer
	err = pack(&packed, entries, r.modified)
	return file{top + extension, packed.Bytes()}, err
}

func writeTarGzip(w io.Writer, entries []file, modified time.Time) error {
	compressed := gzip.NewWriter(w)
	archive := tar.NewWriter(compressed)
	if err := writeTarFiles(archive, entries, modified); err != nil {
		return err
	}
	return errors.Join(archive.Close(), compressed.Close())
}

func writeTarFiles(archive *tar.Writer, entries []file, modified time.Time) error {
	for _, e := range entries {
		header := &tar.Header{Name: e.name, Size: int64(len(e.data)), Mode: int64(e.mode()),
			ModTime: modified}
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		if _, err := archive.Write(e.data); err != nil {
			return err
		}
	}
	return nil
}

func writeZip(w io.Writer, entries []file, modified time.Time) error {
	archive := zip.NewWriter(w)
	for _, e := range entries {
		header := &zip.FileHeader{Name: e.name, Method: zip.Deflate, Modified: modified}
		header.SetMode(e.mode())
		content, err := archive.CreateHeader(header)
		if err != nil {
			return err
		}
		if _, err := content.Write(e.data); err != nil {
			return err
		}
	}
	return archive.Close()
}
