// Package store keeps immutable objects in a directory, an S3-compatible bucket or Azure Blob Storage.
//
//	s, err := store.Open("s3://backups/prod?region=eu-west-1", store.Options{Getenv: os.Getenv})
//
// An object's name is a path with slashes. A reader sees an object whole or not at all.
package store

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/rules/ospath"
)

// What a store can say of an object for certain. Any other error says nothing about it.
var (
	ErrNotFound = errors.New("the object is missing")
	ErrExists   = errors.New("the object exists")
	ErrShort    = errors.New("the object is truncated")
)

var (
	// ErrNoLocation means that the directory above an object is missing too, as after an unmount. It
	// does not prove that the object is lost.
	ErrNoLocation = errors.New("the directory is missing; check that it is mounted")
	// ErrNoConditionalWrites means that the store cannot refuse a name that is taken.
	ErrNoConditionalWrites = errors.New("the store cannot keep two writers apart")
)

// Store is safe for concurrent use. A write is durable when it returns.
type Store interface {
	// Put writes an object, or replaces it in one step. Of two writers, the later one wins.
	Put(ctx context.Context, name string, data []byte) error
	// PutNew returns ErrExists if the name is taken, which may be by its own first attempt.
	PutNew(ctx context.Context, name string, data []byte) error
	// GetRange returns exactly size bytes, which must be more than 0.
	GetRange(ctx context.Context, name string, position, size int64) ([]byte, error)
	// List returns, in any order, what lies directly in dir, which is "" or ends with a slash.
	// It is for directories that are known to be small.
	List(ctx context.Context, dir string) ([]Entry, error)
	// ListPages visits the same a page at a time, and ends at an error of visit. Each page has its own
	// time limit. visit may delete what it is given.
	ListPages(ctx context.Context, dir string, visit func([]Entry) error) error
	// Delete succeeds for a missing object too.
	Delete(ctx context.Context, name string) error
	// String returns the location, for messages.
	String() string
}

// Entry is an object, or a directory if its name ends with a slash.
type Entry struct {
	Name string
	Size int64
	// ColdClass is the object's storage class, if the object must be restored before it can be read.
	ColdClass string
}

// collect returns all pages of a listing, by name.
func collect(ctx context.Context, s Store, dir string) ([]Entry, error) {
	var all []Entry
	err := s.ListPages(ctx, dir, func(page []Entry) error {
		all = append(all, page...)
		return nil
	})
	if err != nil {
		return nil, err
	}

	slices.SortFunc(all, func(a, b Entry) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

// repeatedPage returns the error of a listing that would never end.
func repeatedPage(s Store, dir string) error {
	return fmt.Errorf("list %s/%s: the store repeats a page; check that a proxy before it passes the query on", s, dir)
}

// Options are what a store needs beside its location.
type Options struct {
	// Credentials is env, which is the default, file:PATH, role or, at Azure, managed-identity.
	Credentials string
	Getenv      func(string) string
	// Transport, unless nil, carries all requests, those for an identity's keys too.
	Transport http.RoundTripper
	// Table is for a connector's table instead of an archive: file modes follow the umask, messages
	// name the connector's keys, and an outage is an error within seconds.
	Table bool
	// Unsynced keeps a directory from syncing, for the archive of data that is thrown away.
	Unsynced bool
	// Retrying, unless nil, is told now and then why requests are being repeated. It is called concurrently.
	Retrying func(problem string)

	roleEndpoint string // tests set it to their mock
}

// scheme has two letters or more, since one is a drive on Windows.
var scheme = regexp.MustCompile(`^([a-zA-Z][a-zA-Z0-9+]+):`)

// mistyped matches what would put a backup into a local directory that the user does not mean.
var mistyped = regexp.MustCompile(`^[\s~"']|^(?i:s3|azure);?//|..://|\?\w+=`)

// Open returns the store at a directory, or an s3:// or azure:// URL. It sends no request and creates
// nothing. Its errors do not quote the URL, into which a user may have put a key.
func Open(location string, o Options) (Store, error) {
	dir, kind, err := o.purpose().parseLocation(location)
	if err != nil {
		return nil, err
	}

	switch kind {
	case inS3:
		return newBucket(location, o)
	case inAzure:
		return newContainer(location, o)
	}
	return newDirectory(dir, o)
}

// Canonical checks the form of a location and of the credentials, and returns what the store's String
// would. It reads no file, no key and no variable.
func Canonical(location string, o Options) (string, error) {
	dir, kind, err := o.purpose().parseLocation(location)
	if err != nil {
		return "", err
	}
	o.Getenv = func(string) string { return "" }

	var a fmt.Stringer
	switch kind {
	case inDirectory:
		return filepath.Abs(dir)
	case inS3:
		a, err = parseAddress(location, o)
	case inAzure:
		a, err = parseAzureAddress(location, o)
	}
	if err != nil {
		return "", err
	}
	return a.String(), o.checkCredentials(kind)
}

// URL returns what Open needs for the same store.
func URL(s Store) string {
	switch s := s.(type) {
	case *bucket:
		return s.location
	case *container:
		return s.location
	}
	return s.String()
}

// ForReaders returns a store's location as query engines name it: a path, or an s3://, gs:// or abfss:// URL.
func ForReaders(s Store) string {
	if remote, ok := s.(interface{ ForReaders() string }); ok {
		return remote.ForReaders()
	}
	return s.String()
}

// locationKind says which store serves a location.
type locationKind int

const (
	inDirectory locationKind = iota + 1
	inS3
	inAzure
)

// parseLocation returns the kind of a location, and the directory if it names one.
func (w words) parseLocation(location string) (dir string, kind locationKind, err error) {
	switch m := scheme.FindStringSubmatch(location); {
	case strings.TrimSpace(location) == "":
		return "", 0, fmt.Errorf("%s is empty: %s", w.url, w.urlForms)
	case strings.Contains(location, "AccountKey="), strings.Contains(location, "SharedAccessSignature="):
		return "", 0, fmt.Errorf("%s has a connection string: want %s, with %s or %s", w.url, azureForm, keyVariable, sasVariable)
	case m == nil && mistyped.MatchString(location):
		return "", 0, fmt.Errorf("%s looks mistyped, or has a ~ that the shell has not replaced: %s", w.url, w.urlForms)
	case m == nil:
		return location, inDirectory, nil
	case strings.HasPrefix(location, "file:///"):
		return ospath.FromURL(location), inDirectory, nil
	case strings.EqualFold(m[1], "s3"):
		return "", inS3, nil
	case strings.EqualFold(m[1], "azure"):
		return "", inAzure, nil
	case strings.EqualFold(m[1], "gs"):
		return "", 0, fmt.Errorf("%s begins with %q: want %s, with an HMAC key", w.url, m[0], w.googleURL)
	default:
		return "", 0, fmt.Errorf("%s begins with %q: %s", w.url, m[0], w.urlForms)
	}
}

// Exists reports whether the store shows an object now. false is no proof that one is lost.
func Exists(ctx context.Context, s Store, name string) (bool, error) {
	_, err := s.GetRange(ctx, name, 0, 1)
	switch {
	case err == nil, errors.Is(err, ErrShort):
		return true, nil
	case errors.Is(err, ErrNotFound), errors.Is(err, ErrNoLocation):
		return false, nil
	case errors.Is(err, errDenied):
		return false, explainDenial(ctx, s, name, err)
	}
	return false, err
}

// explainDenial returns nil if a denied read is about a missing object, and otherwise the denial. Ceph
// responds with 403 for a missing object unless the keys may list the whole bucket, also if they may
// list its prefix. So a listing decides.
func explainDenial(ctx context.Context, s Store, name string, denial error) error {
	dir, base := path.Split(name)
	return s.ListPages(ctx, dir, func(page []Entry) error {
		if slices.ContainsFunc(page, func(e Entry) bool { return e.Name == base }) {
			return denial
		}
		return nil
	})
}

// CheckWritable fails unless the store takes writes and rejects a second PutNew, which is what keeps
// two writers apart. It writes and deletes the named object.
func CheckWritable(ctx context.Context, s Store, name string) error {
	if err := s.Put(ctx, name, []byte{1}); err != nil {
		return err
	}

	err := s.PutNew(ctx, name, []byte{2})
	_ = s.Delete(ctx, name) // a key for backups may lack that right on purpose
	if err == nil {
		err = fmt.Errorf("%w: it ignores conditional writes (If-None-Match)", ErrNoConditionalWrites)
	}

	switch {
	case errors.Is(err, ErrExists):
		return nil
	case errors.Is(err, ErrNoConditionalWrites):
		return fmt.Errorf("%s: %w; %s", s, err, purposeOf(s).withoutThem)
	}
	return fmt.Errorf("try a conditional write (If-None-Match), which %s needs: %w", purposeOf(s).needsConditions, err)
}

type substituteKey struct{}

// Substitute makes a broker that is opened with the returned context use s in place of its URL. The
// simulator injects faults so.
func Substitute(ctx context.Context, s Store) context.Context {
	return context.WithValue(ctx, substituteKey{}, s)
}

// Substituted returns the store of Substitute, or nil.
func Substituted(ctx context.Context) Store {
	s, _ := ctx.Value(substituteKey{}).(Store)
	return s
}
