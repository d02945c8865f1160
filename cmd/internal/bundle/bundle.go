// Package bundle writes the zip file of "millrace debug bundle".
//
// A bundle is made of items, each of which becomes one file. An item that fails or hangs is listed
// as missing and does not affect the others. No item reads records, and those that may meet a
// secret remove it (redact.go).
package bundle

import (
	"archive/zip"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// maxFileBytes and maxBundleBytes bound one file and all files, before compression.
	maxFileBytes, maxBundleBytes = 32 << 20, 256 << 20
	// workers is how many items are collected at a time.
	workers = 8
	// grace is how long an item may take to return what it has once its time is over.
	grace = time.Second
	// timeouts is how many times the timeout of one item the whole bundle may take.
	timeouts = 5
	// ManifestName is the file that lists the others.
	ManifestName = "manifest.json"
)

// Item is one file of a bundle.
type Item struct {
	Name string
	// Collect returns the content. With an error it may still return a part.
	Collect func(context.Context) ([]byte, error)
}

// JSON is an item that holds a value which is already known.
func JSON(name string, value any) Item {
	return Item{name, func(context.Context) ([]byte, error) { return Encode(value), nil }}
}

// Unavailable is an item of which it is known beforehand that it cannot be had.
func Unavailable(name, reason string) Item {
	return Item{name, func(context.Context) ([]byte, error) { return nil, errors.New(reason) }}
}

// Encode returns plain data, of texts, numbers and times, as the content of a file.
func Encode(value any) []byte {
	text, _ := json.MarshalIndent(value, "", "  ") // plain data cannot fail
	return append(text, '\n')
}

// Manifest says what a bundle holds and what it lacks.
type Manifest struct {
	Created time.Time `json:"created"`
	Files   []File    `json:"files"`
	Missing []Missing `json:"missing"`
}

// File is a file in a bundle.
type File struct {
	Name  string `json:"name"`
	Bytes int    `json:"bytes"`
}

// Missing is an item that could not be collected, or only in part.
type Missing struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

// Write collects the items, each within timeout, and writes them to w under a directory named root.
// It fails only if w does, or ctx ends.
func Write(ctx context.Context, w io.Writer, root string, created time.Time, timeout time.Duration, items []Item) (Manifest, error) {
	limited, cancel := context.WithTimeout(ctx, max(timeout, timeouts*timeout)) // the product may overflow
	defer cancel()
	a := &archive{zip: zip.NewWriter(w), root: root, room: maxBundleBytes,
		manifest: Manifest{Created: created.UTC().Truncate(time.Second), Files: []File{}, Missing: []Missing{}}}
	queue := make(chan Item)
	var collecting sync.WaitGroup
	for range workers {
		collecting.Go(func() {
			for item := range queue {
				content, err := collect(limited, item, timeout)
				if a.add(item.Name, content, err) != nil {
					cancel()
				}
			}
		})
	}
	for _, item := range items {
		queue <- item
	}
	close(queue)
	collecting.Wait()
	if err := cmp.Or(ctx.Err(), a.err); err != nil {
		return Manifest{}, err
	}
	m := a.manifest
	slices.SortFunc(m.Files, func(a, b File) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortFunc(m.Missing, func(a, b Missing) int { return cmp.Compare(a.Name, b.Name) })
	return m, cmp.Or(a.store(ManifestName, Encode(m)), a.zip.Close())
}

// collect leaves an item behind that ignores its context, as a call to a disk that hangs does.
func collect(ctx context.Context, item Item, timeout time.Duration) ([]byte, error) {
	if ctx.Err() != nil {
		return nil, errors.New("the time for the bundle was over")
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	type result struct {
		content []byte
		err     error
	}
	done := make(chan result, 1)
	go func() {
		content, err := item.Collect(ctx)
		done <- result{content, err}
	}()
	var r result
	select {
	case r = <-done:
	case <-ctx.Done():
		select {
		case r = <-done:
		case <-time.After(grace):
			r.err = ctx.Err()
		}
	}
	if errors.Is(r.err, context.DeadlineExceeded) {
		r.err = fmt.Errorf("not finished within %s", timeout)
	}
	return r.content, r.err
}

// archive is the zip file while several workers add to it.
type archive struct {
	mu       sync.Mutex
	zip      *zip.Writer
	root     string
	room     int
	manifest Manifest
	err      error // the first of writing
}

func (a *archive) add(name string, content []byte, failure error) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if room := min(maxFileBytes, a.room); len(content) > room {
		content = content[:room]
		failure = fmt.Errorf("too large: a file holds %d MiB, and a bundle %d MiB", maxFileBytes>>20, maxBundleBytes>>20)
	}
	if failure != nil {
		// Redact would take the name of Kafka's error for a secret's key, and the text for its value.
		reason := strings.ReplaceAll(failure.Error(), "_AUTHORIZATION_FAILED:", "_AUTHORIZATION_FAILED,")
		reason = string(Redact([]byte(reason)))
		if len(content) > 0 {
			reason = "incomplete: " + reason
		}
		a.manifest.Missing = append(a.manifest.Missing, Missing{name, reason})
	}
	if a.err == nil && (failure == nil || len(content) > 0) {
		a.room -= len(content)
		a.manifest.Files = append(a.manifest.Files, File{name, len(content)})
		a.err = a.store(name, content)
	}
	return a.err
}

func (a *archive) store(name string, content []byte) error {
	header := &zip.FileHeader{Name: a.root + "/" + name, Method: zip.Deflate, Modified: a.manifest.Created}
	header.SetMode(0o600)
	file, err := a.zip.CreateHeader(header)
	if err == nil {
		_, err = file.Write(content)
	}
	return err
}
