package store

import (
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/signer"
)

// The library also has a list of the regions with directory buckets. For any newer one, its requests
// have nothing after the bucket's name in their host.

// sessionTokenHeader has the token of a directory bucket's session.
const sessionTokenHeader = "X-Amz-S3session-Token"

// lacksZonalHost reports whether the library has found no host for a directory bucket.
func (a address) lacksZonalHost(request *http.Request) bool {
	return a.isAmazonDirectoryBucket() && request.URL.Host == a.name+"."
}

// zonalHost returns the host of a directory bucket, whose name is BASE--ZONE--x-s3.
func (a address) zonalHost() string {
	parts := strings.Split(strings.TrimSuffix(a.name, "--x-s3"), "--")
	service := "s3express-" + parts[len(parts)-1]
	if a.dualStack() {
		service += ".dualstack"
	}
	return a.name + "." + service + "." + a.region + "." + amazonDomain(a.region)
}

// toZonalHost returns a request for a directory bucket's own host, and signs it anew.
func (t *bucketTransport) toZonalHost(request *http.Request) (*http.Request, error) {
	moved := request.Clone(request.Context())
	moved.Host = t.address.zonalHost()
	moved.URL.Host = moved.Host

	keys, err := t.keysFor(moved)
	if err != nil {
		return nil, err
	}
	if hasSession(moved) {
		// A listing has a client of its own, with another session.
		moved.Header.Set(sessionTokenHeader, keys.SessionToken)
	}
	return signer.SignV4Express(*moved, keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken, t.address.region), nil
}

// keysFor returns the keys that sign a request to a directory bucket: the user's ask for a session,
// and the session's do the rest.
func (t *bucketTransport) keysFor(request *http.Request) (credentials.Value, error) {
	if hasSession(request) {
		return t.session(request.Context())
	}
	return t.keys.GetWithContext(nil)
}

func hasSession(request *http.Request) bool { return request.Header.Get(sessionTokenHeader) != "" }
