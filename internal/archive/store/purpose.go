package store

import (
	"io/fs"
	"time"
)

// purpose has what differs between the store of an archive and that of a table.
type purpose struct {
	words
	// fileMode and dirMode are those before the umask.
	fileMode, dirMode fs.FileMode
	// partialPrefix begins the name of a file that is being written.
	partialPrefix string
	// outageTimeout is how long a request is repeated once the bucket is known to work.
	outageTimeout time.Duration
}

// words are the parts of messages that name what the user has typed, and can change.
type words struct {
	owner, url, credentials           string
	urlForms, endpointForm, googleURL string
	otherKeys, writablePath           string
	needsConditions, withoutThem      string
}

var forArchive = &purpose{
	fileMode:      0o600,
	dirMode:       0o700,
	partialPrefix: ".partial-",
	outageTimeout: 2 * time.Minute,
	words: words{
		owner:           "the archive",
		url:             "the archive's URL",
		credentials:     "--archive-credentials",
		urlForms:        "want a directory, " + azureForm + ", or s3://BUCKET/PREFIX?region=REGION&endpoint=https://HOST:PORT&ca=FILE",
		endpointForm:    "want https://HOST:PORT or http://HOST:PORT",
		googleURL:       "s3://BUCKET/PREFIX?endpoint=https://storage.googleapis.com",
		otherKeys:       "use --archive-credentials file:PATH or role",
		writablePath:    `run "systemctl edit millrace" and add`,
		needsConditions: "an archive",
		withoutThem: "a continuous archive needs conditional writes, or a copy of the cluster could overwrite its points; " +
			"use another store for --archive, or make single backups here with: millrace backup",
	},
}

// forTable has no URL with a host or a query in its words, since a connector's messages hide those.
var forTable = &purpose{
	fileMode:      0o666,
	dirMode:       0o777,
	partialPrefix: ".partial-millrace-", // a mistyped location may have other programs' files
	outageTimeout: 5 * time.Second,
	words: words{
		owner:           "the location",
		url:             "the location",
		credentials:     `"credentials"`,
		urlForms:        "want a directory, " + azureForm + ", or s3://BUCKET/PREFIX, which may end in ?region=REGION&endpoint=URL&ca=FILE",
		endpointForm:    "want an http or https URL with only a host and a port",
		googleURL:       "s3://BUCKET/PREFIX and the https endpoint storage.googleapis.com",
		otherKeys:       `set "credentials" to file:PATH or role`,
		writablePath:    "edit the connector's unit and add",
		needsConditions: "a table",
		withoutThem:     "a table needs conditional writes, or two copies could overwrite each other's commits; choose a location in another store",
	},
}

func (o Options) purpose() *purpose {
	if o.Table {
		return forTable
	}
	return forArchive
}

// purposeOf returns what a store was opened for. One that [Open] has not made counts as an archive's.
func purposeOf(s Store) *purpose {
	switch s := s.(type) {
	case *bucket:
		return s.purpose
	case *container:
		return s.purpose
	case *directory:
		return s.purpose
	}
	return forArchive
}
