package pgdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// SQLSTATE codes, and their classes.
const (
	classConnection   = "08"
	classRollback     = "40"
	classResources    = "53"
	classIntervention = "57"

	codeProtocolViolation = "08P01"
	codeInvalidBytes      = "22021"
	codeUntranslatable    = "22P05"
	codeIdleInTransaction = "25P03"
	codeWrongPassword     = "28P01"
	codeUnknownDatabase   = "3D000"
	codeDenied            = "42501"
	codeUndefinedObject   = "42704"
	codeDuplicateObject   = "42710"
	codeUndefinedTable    = "42P01"
	codeWrongState        = "55000"
	codeInUse             = "55006"
	codeFixedSetting      = "55P02"
	codeLocked            = "55P03"
	codeCanceled          = "57014"
)

// ErrNoPublication says that the stream has met a change from a time without its publication.
var ErrNoPublication = errors.New("the publication did not exist")

var (
	errStandby     = errors.New("the server is a standby; name the primary in url")
	errNotPrimary  = errors.New("the primary was at another address a moment ago")
	errStreamEnded = errors.New("the database has ended the stream")
)

func codeOf(err error) string {
	if fromServer, ok := errors.AsType[*pgconn.PgError](err); ok {
		return fromServer.Code
	}
	return ""
}

// IsDenied reports whether the role lacks a privilege.
func IsDenied(err error) bool { return codeOf(err) == codeDenied }

// IsRefusal reports whether the server has refused a statement, and would do so again.
func IsRefusal(err error) bool { return codeOf(err) != "" && !IsTransient(err) }

// IsMissingTable reports whether a statement names a table that does not exist.
func IsMissingTable(err error) bool { return codeOf(err) == codeUndefinedTable }

// IsMissingObject reports whether the server says that something with a name does not exist.
func IsMissingObject(err error, name string) bool {
	return codeOf(err) == codeUndefinedObject && strings.Contains(err.Error(), name)
}

// IsLocked reports whether a statement has given up waiting for a lock.
func IsLocked(err error) bool { return codeOf(err) == codeLocked }

// IsTooSlow reports whether the server has canceled a statement.
func IsTooSlow(err error) bool { return codeOf(err) == codeCanceled }

// IsBadEncoding reports whether the server cannot convert a text to UTF-8.
func IsBadEncoding(err error) bool {
	return codeOf(err) == codeInvalidBytes || codeOf(err) == codeUntranslatable
}

// IsTransient reports whether an error can end by itself, as that of a restart or a failover does.
func IsTransient(err error) bool {
	code := codeOf(err)
	switch code {
	case "":
		return isOutage(err)
	case codeInUse, codeLocked:
		return true
	case codeIdleInTransaction:
		// The process was paused or cut off within a transaction, so the server has ended its session.
		return true
	case codeDuplicateObject:
		// Another copy has created the slot or published the table since the catalog was read.
		return true
	case codeProtocolViolation:
		// A pooler gives this code to all that it refuses.
		return false
	}

	for _, class := range []string{classConnection, classRollback, classResources, classIntervention} {
		if strings.HasPrefix(code, class) {
			return true
		}
	}
	return false
}

func isOutage(err error) bool {
	for _, known := range []error{errStandby, errNotPrimary, errStreamEnded, io.EOF, io.ErrUnexpectedEOF, context.DeadlineExceeded, pgconn.ErrConnClosed} {
		if errors.Is(err, known) {
			return true
		}
	}
	return errors.As(err, new(*net.OpError)) || errors.As(err, new(*net.DNSError))
}

// explainConnect says what to do about a connection that has failed.
func explainConnect(err error) error {
	// pgx lists the failure of each address, with and without TLS. A server's own words say the most.
	refusal, isRefused := errors.AsType[*pgconn.PgError](err)
	switch {
	case !isRefused && errors.Is(err, errStandby):
		return errStandby
	case !isRefused:
		return fmt.Errorf("connect to the database: %w", lastAttempt(err))
	case refusal.Code == codeWrongPassword:
		return fmt.Errorf("connect to the database: %w; check the user in url, and password_file, in which spaces count", refusal)
	case refusal.Code == codeUnknownDatabase:
		return fmt.Errorf("connect to the database: %w; name it in url, after the host and a slash", refusal)
	case refusal.Code == codeProtocolViolation:
		return fmt.Errorf("connect to the database: %w; url must name the server itself, not a pooler", refusal)
	case IsMissingObject(refusal, "idle_session_timeout"):
		return errors.New("the connector needs PostgreSQL 14 or later; upgrade the database")
	case refusal.Code == codeUndefinedObject, refusal.Code == codeFixedSetting:
		return fmt.Errorf("connect to the database: %w; remove that parameter from url", refusal)
	}
	return fmt.Errorf("connect to the database: %w", refusal)
}

// lastAttempt returns the last of the failures that pgx has listed.
func lastAttempt(err error) error {
	var list interface{ Unwrap() []error }
	if !errors.As(err, &list) {
		return err
	}

	attempts := list.Unwrap()
	return attempts[len(attempts)-1]
}

// explainURL says why pgx has refused a URL. Its errors quote parts of the URL, so it is asked again
// about a copy that has no password.
func explainURL(address string) error {
	_, err := pgconn.ParseConfig(withoutPasswords(address))
	refusal, isRefused := errors.AsType[*pgconn.ParseConfigError](err)
	if !isRefused {
		return errors.New("url is not usable: its password or a parameter after that is wrong; write special characters as %XX, or use password_file")
	}

	// pgx reads this file itself, and has no type for the error.
	if strings.Contains(refusal.Error(), "unable to add CA to cert pool") {
		return errors.New("url is not usable: sslrootcert has no certificate; save it as PEM, in UTF-8 without a byte order mark")
	}

	refusal.ConnString = "url"
	return fmt.Errorf("url is not usable: %w", cmp.Or(refusal.Unwrap(), err))
}

// withoutPasswords returns a URL without its login, and without the parameters from the first password on,
// since a bare & makes further parameters of that.
func withoutPasswords(address string) string {
	base, query, _ := strings.Cut(address, "?")
	if at := strings.LastIndex(base, "@"); at >= 0 {
		base = "postgres://" + base[at+1:]
	}

	parameters := strings.Split(query, "&")
	isPassword := func(parameter string) bool { return strings.Contains(strings.ToLower(parameter), "password") }
	if first := slices.IndexFunc(parameters, isPassword); first >= 0 {
		parameters = parameters[:first]
	}
	return strings.TrimSuffix(base+"?"+strings.Join(parameters, "&"), "?")
}
