package store

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// parameters are those that a bucket's URL may have.
var parameters = []string{"region", "endpoint", "ca", "addressing", "sse", "kms-key"}

// address is what a bucket's URL says.
type address struct {
	purpose *purpose

	name, prefix string
	endpoint     url.URL
	region       string
	caFile       string
	lookup       minio.BucketLookupType
	encryption   encrypt.ServerSide // nil leaves it to the bucket
}

// parseAddress reads an s3:// URL. The environment counts where the URL is silent.
func parseAddress(location string, o Options) (address, error) {
	w := o.purpose().words

	u, query, err := w.splitURL(location)
	if err != nil {
		return address{}, err
	}
	a := address{
		purpose: o.purpose(),
		name:    u.Host,
		prefix:  cleanPrefix(u.Path),
		caFile:  query.Get("ca"),
	}

	a.endpoint, err = w.parseEndpoint(cmp.Or(query.Get("endpoint"), o.Getenv("AWS_ENDPOINT_URL_S3"), o.Getenv("AWS_ENDPOINT_URL"), "https://s3.amazonaws.com"))
	if err != nil {
		return address{}, err
	}

	// Without a region the library would ask for the bucket's, which needs another right.
	regionOfEndpoint := s3utils.GetRegionFromURL(a.endpoint)
	if query.Has("endpoint") {
		a.region = cmp.Or(query.Get("region"), regionOfEndpoint, o.Getenv("AWS_REGION"), "us-east-1")
	} else {
		a.region = cmp.Or(query.Get("region"), o.Getenv("AWS_REGION"), regionOfEndpoint, "us-east-1")
	}

	a.lookup, err = w.parseAddressing(query.Get("addressing"))
	if err != nil {
		return address{}, err
	}
	if a.lookup == minio.BucketLookupPath && a.isAmazonDirectoryBucket() {
		return address{}, errors.New(w.url + " has addressing=path, which Amazon does not serve for a directory bucket; leave it out")
	}

	a.encryption, err = w.parseEncryption(query.Get("sse"), query.Get("kms-key"))
	if err != nil {
		return address{}, err
	}
	if a.encryption != nil && a.atGoogle() {
		return address{}, errors.New(w.url + " has sse or kms-key, which Google Cloud Storage ignores; leave them out, and give the bucket a default key")
	}
	return a, nil
}

// splitURL checks the form of an s3:// URL.
func (w words) splitURL(location string) (*url.URL, url.Values, error) {
	if strings.Contains(location, "@") {
		return nil, nil, fmt.Errorf("%s has an @: keys come from %s, and an @ in a name is %%40", w.url, w.credentials)
	}

	u, err := url.Parse(location)
	if err != nil || !namesBucket(u) {
		return nil, nil, errors.New(w.url + " is malformed, or names no valid bucket: " + w.urlForms)
	}

	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return nil, nil, errors.New("the parameters of " + w.url + " are malformed: " + w.urlForms)
	}
	if key, found := findBadParameter(query, parameters); found {
		return nil, nil, fmt.Errorf("the parameter %.20q of %s is unknown, empty, repeated or not followed by &: want any of %s",
			key, w.url, strings.Join(parameters, ", "))
	}
	return u, query, nil
}

// findBadParameter returns one that is unknown, empty, repeated or not followed by &.
func findBadParameter(query url.Values, known []string) (key string, found bool) {
	for key, values := range query {
		// A variable that is empty by mistake must not send the data to the default endpoint.
		if !slices.Contains(known, key) || len(values) != 1 || values[0] == "" || strings.Contains(values[0], "?") {
			return key, true
		}
	}
	return "", false
}

// cleanPrefix returns what the names below a path begin with, which is empty or ends with a slash.
func cleanPrefix(dir string) string { return strings.TrimLeft(path.Clean("/"+dir)+"/", "/") }

// namesBucket reports whether a URL has a bucket and a prefix, into which no parameter has slipped.
func namesBucket(u *url.URL) bool {
	if u.Fragment != "" || strings.Contains(u.Path, "&") {
		return false
	}
	return u.Port() == "" && s3utils.CheckValidBucketName(u.Host) == nil
}

// parseEndpoint reads the URL of a server, which has no path or an allowed one.
func (w words) parseEndpoint(text string, allowedPaths ...string) (url.URL, error) {
	malformed := errors.New(w.owner + "'s endpoint is malformed: " + w.endpointForm)
	u, err := url.Parse(text)
	if err != nil {
		return url.URL{}, malformed
	}

	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	below := strings.Trim(u.Path, "/")
	hasStrayPath := below != "" && !slices.Contains(allowedPaths, below)
	if !isHTTP || u.Host == "" || hasStrayPath {
		return url.URL{}, malformed
	}
	return *u, nil
}

func (w words) parseAddressing(text string) (minio.BucketLookupType, error) {
	switch text {
	case "":
		return minio.BucketLookupAuto, nil
	case "virtual":
		return minio.BucketLookupDNS, nil
	case "path":
		return minio.BucketLookupPath, nil
	}
	return 0, errors.New("addressing in " + w.url + ": want virtual, for the bucket in the host name, or path")
}

func (w words) parseEncryption(kind, key string) (encrypt.ServerSide, error) {
	switch {
	case kind == "" && key == "":
		return nil, nil
	case strings.EqualFold(kind, "AES256") && key == "":
		return encrypt.NewSSE(), nil
	case strings.EqualFold(kind, "aws:kms"), kind == "":
		return encrypt.NewSSEKMS(key, nil)
	}
	return nil, errors.New("sse in " + w.url + ": want sse=AES256, sse=aws:kms, or kms-key=ARN for a key of your own")
}

func (a address) String() string { return "s3://" + path.Join(a.name, a.prefix) }

// ForReaders returns the location with its cloud's scheme, since readers take s3:// for Amazon's.
func (a address) ForReaders() string {
	if a.atGoogle() {
		return "gs://" + path.Join(a.name, a.prefix)
	}
	return a.String()
}

func (a address) atGoogle() bool { return strings.HasSuffix(a.endpoint.Hostname(), ".googleapis.com") }

// isDirectoryBucket reports whether the name is that of a bucket of S3 Express One Zone.
func (a address) isDirectoryBucket() bool { return strings.HasSuffix(a.name, "--x-s3") }

func (a address) isAmazonDirectoryBucket() bool {
	return a.isDirectoryBucket() && s3utils.IsAmazonEndpoint(a.endpoint)
}

// host returns the host from which the library derives that of each request.
func (a address) host() string {
	if a.isAmazonDirectoryBucket() {
		// The library derives the host of the bucket's zone only from the region's control host.
		return "s3express-control." + a.region + ".amazonaws.com"
	}
	return a.endpoint.Host
}

// dualStack reports whether the user has asked for Amazon's names with IPv6. The library's default is
// to use them, and the private DNS of a VPC endpoint may not have them.
func (a address) dualStack() bool { return strings.Contains(a.endpoint.Hostname(), "dualstack") }
