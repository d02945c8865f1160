package catalog

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/cmd/internal/credentials"
	"github.com/millrace/millrace/server/admin"
)

const (
	// rereadAfter is how long a value is used before its files are read again.
	rereadAfter = time.Second

	// minTokenLength keeps a token from being guessed, since wrong ones are not slowed down.
	minTokenLength = 16
	// tokenCharacters are those of RFC 6750. Others would not pass every client: most split at a colon.
	tokenCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._~+/"
)

// openToken returns the token of a file, or nil without a path.
func openToken(path string, log *slog.Logger) (*fromFiles[string], error) {
	if path == "" {
		return nil, nil
	}

	read := func() (string, error) {
		token, err := readToken(path)
		if err != nil {
			// The path is not shown, since somebody may have given the token in its place.
			return "", fmt.Errorf("--catalog-token-file: %w; make a token with: openssl rand -hex 32 > FILE", err)
		}
		return token, nil
	}
	return openFiles(read, log, path)
}

func readToken(path string) (string, error) {
	line, err := credentials.ReadFile(path)
	if err != nil {
		return "", err
	}

	token, err := credentials.Token(line)
	unpadded := strings.TrimRight(token, "=")
	if err != nil || strings.Trim(unpadded, tokenCharacters) != "" {
		return "", errors.New("it must hold the token alone, without quotes or a name, in letters, digits and -._~+/")
	}
	if len(unpadded) < minTokenLength {
		return "", fmt.Errorf("the token must have at least %d characters", minTokenLength)
	}
	return token, nil
}

// openTLS returns a server's configuration that follows its files, or nil without a certificate.
func openTLS(certificateFile, keyFile string, log *slog.Logger) (*tls.Config, error) {
	if certificateFile == "" {
		return nil, nil
	}

	read := func() (*tls.Certificate, error) {
		// A client's files have the same forms as a server's, and the same mistakes.
		loaded, err := admin.ClientTLS("", certificateFile, keyFile)
		if err != nil {
			return nil, fmt.Errorf("--catalog-tls-cert and --catalog-tls-key: %w", err)
		}
		return &loaded.Certificates[0], nil
	}
	certificate, err := openFiles(read, log, certificateFile, keyFile)
	if err != nil {
		return nil, err
	}

	current := func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return certificate.current(), nil }
	return &tls.Config{GetCertificate: current}, nil
}

// fromFiles is a value that follows changes of its files.
type fromFiles[T any] struct {
	read func() (T, error)
	log  *slog.Logger
	// isPiped says that one of the files can be read only once.
	isPiped bool

	mu      sync.Mutex
	value   T
	readAt  time.Time
	problem string // why the last read has failed
}

func openFiles[T any](read func() (T, error), log *slog.Logger, paths ...string) (*fromFiles[T], error) {
	value, err := read()
	if err != nil {
		return nil, err
	}
	return &fromFiles[T]{read: read, log: log, isPiped: slices.ContainsFunc(paths, isPipe), value: value, readAt: time.Now()}, nil
}

func isPipe(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.Mode().IsRegular()
}

// current returns the value as it was at most a second ago. While the files are unusable, as in the middle
// of a change, it returns the last good one.
func (f *fromFiles[T]) current() T {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.isPiped || time.Since(f.readAt) < rereadAfter {
		return f.value
	}
	f.readAt = time.Now()

	value, err := f.read()
	switch {
	case err == nil:
		f.value = value
		f.problem = ""
	case err.Error() != f.problem:
		f.problem = err.Error()
		f.log.Warn("a file of the catalog is unusable; its last good value is still in use", "err", err)
	}
	return f.value
}
