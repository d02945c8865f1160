package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"

	"github.com/millrace/millrace/internal/bom"
)

// keys returns the one source of keys that the user has chosen. It never falls back on another: the
// usual chain ends with a request to the cloud's metadata address.
func (o Options) keys() (*credentials.Credentials, keyFileProblem, error) {
	if err := o.checkCredentials(inS3); err != nil {
		return nil, nil, err
	}

	switch o.Credentials {
	case "", "env":
		value, err := keysIn("the environment", o.Getenv)
		if err != nil {
			return nil, nil, fmt.Errorf("%w; set it, or %s", err, o.purpose().otherKeys)
		}
		return credentials.New(&credentials.Static{Value: value}), nil, nil
	case "role":
		role := &credentials.IAM{Endpoint: o.roleEndpoint, Client: &http.Client{Transport: o.Transport, Timeout: firstTimeout / 4}}
		return credentials.New(roleProvider{role}), nil, nil
	}

	profile := o.Getenv("AWS_PROFILE")
	read := func(path string) (credentials.Value, error) { return readKeys(path, profile) }
	file, err := openKeyFile(strings.TrimPrefix(o.Credentials, "file:"), read)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", o.purpose().credentials, err)
	}
	return credentials.New(fileProvider{file}), file.problem, nil
}

// checkCredentials fails unless the options name a source of keys for a kind of store.
func (o Options) checkCredentials(kind locationKind) error {
	switch {
	case o.Credentials == ManagedIdentity && kind != inAzure:
		return fmt.Errorf("%s: %s is for azure:// URLs; at S3, the machine's identity is called role", o.purpose().credentials, ManagedIdentity)
	case slices.Contains([]string{"", "env", "role", ManagedIdentity}, o.Credentials), strings.HasPrefix(o.Credentials, "file:"):
		return nil
	}
	return fmt.Errorf("%s: want env, file:PATH, role or %s", o.purpose().credentials, ManagedIdentity)
}

func keysIn(where string, lookup func(string) string) (credentials.Value, error) {
	var values [3]string
	for i, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"} {
		if values[i] = strings.TrimSpace(lookup(name)); values[i] == "" && i < 2 {
			return credentials.Value{}, fmt.Errorf("%s has no %s", where, name)
		}
	}
	return credentials.Value{AccessKeyID: values[0], SecretAccessKey: values[1], SessionToken: values[2], SignerType: credentials.SignatureV4}, nil
}

// readKeys reads a file of environment variables, or AWS's credentials file.
func readKeys(path, wanted string) (credentials.Value, error) {
	const example = "AWS_ACCESS_KEY_ID=... and AWS_SECRET_ACCESS_KEY=... on two lines"

	where, lookup, err := readVariables(path, wanted, example)
	if err != nil {
		return credentials.Value{}, err
	}

	keys, err := keysIn(where, lookup)
	if err != nil {
		return credentials.Value{}, fmt.Errorf("%w: want %s, alone or under [NAME] as in AWS's file credentials, not config", err, example)
	}
	return keys, nil
}

// readVariables reads the NAME=VALUE lines of a file, or of its wanted profile. where names them in messages.
func readVariables(path, wanted, example string) (where string, lookup func(string) string, err error) {
	text, err := readText(path)
	if err != nil {
		return "", nil, err
	}
	file, err := ini.LoadSources(ini.LoadOptions{Insensitive: true, SpaceBeforeInlineComment: true, IgnoreContinuation: true}, text)
	if err != nil { // its text quotes the line, which may be a key
		return "", nil, fmt.Errorf("%s has a line that is not NAME=VALUE: want %s", path, example)
	}
	profile := file.Section("")
	switch all := slices.DeleteFunc(file.Sections(), func(s *ini.Section) bool { return len(s.Keys()) == 0 }); {
	case wanted != "" && bytes.Contains(text, []byte("[")):
		profile, path = file.Section(wanted), "the profile ["+wanted+"], which AWS_PROFILE names, of "+path
	case len(all) == 1:
		profile = all[0]
	case len(all) > 1:
		path = "the profile [default] of " + path
	}

	lookup = func(name string) string {
		if !profile.HasKey(name) {
			name = "export " + name
		}
		return profile.Key(name).Value()
	}
	return path, lookup, nil
}

// readText reads a small file as UTF-8, or as its byte-order mark says.
func readText(path string) ([]byte, error) {
	const limit = 1 << 20
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	saved, err := io.ReadAll(io.LimitReader(file, limit+1))
	if err != nil {
		return nil, err
	}
	if len(saved) > limit {
		return nil, fmt.Errorf("%s is no text of up to 1 MiB; save it as UTF-8", path)
	}

	text, err := bom.Decode(saved)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return []byte(strings.ReplaceAll(string(text), "\r", "\n")), nil
}

// readAtStart is readText for a file that may be on a mount that hangs, or a pipe without a writer.
func readAtStart(path string) ([]byte, error) {
	return await(context.Background(), make(blockingCalls, 1), firstTimeout, "read "+path, func(context.Context) ([]byte, error) {
		return readText(path)
	})
}

// keyFile reads its file before each request, so that keys can be rotated.
type keyFile[T any] struct {
	path    string
	read    func(path string) (T, error)
	reading blockingCalls

	mu      sync.Mutex
	last    T     // serves while the file is being replaced, hangs, or is a pipe
	readErr error // why the latest read has not replaced last
}

// keyFileProblem returns why a file's present keys are not in use, or nil if they are. The function
// itself is nil for keys that come from no file.
type keyFileProblem func() error

func openKeyFile[T any](path string, read func(path string) (T, error)) (*keyFile[T], error) {
	f := &keyFile[T]{path: path, read: read, reading: make(blockingCalls, 1)}

	var err error
	f.last, err = await(context.Background(), f.reading, firstTimeout, "read "+path, func(context.Context) (T, error) {
		return read(path)
	})
	if err != nil {
		return nil, err
	}
	return f, nil
}

// current returns the file's keys, or the last ones that could be read.
func (f *keyFile[T]) current() T {
	f.mu.Lock()
	defer f.mu.Unlock()

	if len(f.reading) > 0 {
		// An earlier read still hangs.
		return f.last
	}

	value, err := await(context.Background(), f.reading, time.Second, f.path, f.readAgain)
	if err == nil {
		f.last = value
	}
	f.readErr = err
	return f.last
}

// problem is the file's [keyFileProblem].
func (f *keyFile[T]) problem() error {
	f.mu.Lock()
	defer f.mu.Unlock()

	if errors.Is(f.readErr, errPipe) {
		// A pipe has no newer keys.
		return nil
	}
	return f.readErr
}

var errPipe = errors.New("a pipe can be read only once")

func (f *keyFile[T]) readAgain(context.Context) (T, error) {
	var none T
	info, err := os.Stat(f.path)
	if err != nil {
		return none, err
	}
	if !info.Mode().IsRegular() {
		return none, errPipe
	}
	return f.read(f.path)
}

// fileProvider is the credentials.Provider of a keyFile.
type fileProvider struct{ file *keyFile[credentials.Value] }

func (p fileProvider) IsExpired() bool { return true }

func (p fileProvider) Retrieve() (credentials.Value, error) { return p.file.current(), nil }

func (p fileProvider) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return p.Retrieve()
}
