package store

import (
	"bytes"
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// bucketTransport does for all requests to a bucket what the library cannot.
type bucketTransport struct {
	next    http.RoundTripper
	keys    *credentials.Credentials
	address address
	// session returns the keys of a directory bucket's current session.
	session func(context.Context) (credentials.Value, error)
	// google is set once the endpoint's name or a response has shown Google Cloud Storage.
	google atomic.Bool
	// versioned says that the last deletion has left a delete marker. An upload's version is no such
	// sign, since Cloudflare R2 names one without keeping any.
	versioned atomic.Bool
}

// newBucketTransport sends the requests through next, which may be nil.
func newBucketTransport(a address, keys *credentials.Credentials, next http.RoundTripper) (*bucketTransport, error) {
	if next == nil {
		network, err := a.purpose.newNetworkTransport(a.caFile)
		if err != nil {
			return nil, err
		}
		next = network
	}

	t := &bucketTransport{next: next, keys: keys, address: a}
	t.google.Store(a.atGoogle())
	return t, nil
}

// idleConnections is more than the requests that a broker or a restore has in flight. A connection that
// finds no place among the idle ones is closed, and the next request pays for a handshake.
const idleConnections = 128

func (w words) newNetworkTransport(caFile string) (*http.Transport, error) {
	transport, err := minio.DefaultTransport(true)
	if err != nil {
		return nil, err
	}
	transport.MaxIdleConnsPerHost = idleConnections
	if caFile == "" {
		return transport, nil
	}

	text, err := readAtStart(caFile)
	if err != nil {
		return nil, fmt.Errorf("%s's ca: %w", w.owner, err)
	}

	authorities := x509.NewCertPool()
	if !authorities.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s's ca, %s, has no certificate in PEM form", w.owner, caFile)
	}
	transport.TLSClientConfig.RootCAs = authorities
	return transport, nil
}

// RoundTrip sends a request to the bucket's region, words a conditional write for Google, notes what a
// response shows of the store, and rejects a web page that reports success.
func (t *bucketTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	request, err := t.toOwnRegion(request)
	if err != nil {
		return nil, err
	}

	if t.google.Load() && request.Method == http.MethodPut && request.Header.Get("If-None-Match") == "*" {
		keys, err := t.keys.GetWithContext(nil)
		if err != nil {
			return nil, err
		}
		request = conditionalAtGoogle(request, keys, time.Now())
	}

	response, err := t.next.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if fromGoogle(response.Header) {
		t.google.Store(true)
	}
	if request.Method == http.MethodDelete && response.StatusCode == http.StatusNoContent {
		t.versioned.Store(response.Header.Get("X-Amz-Delete-Marker") == "true")
	}

	// Google labels its empty response to an upload as HTML too, but adds the ETag.
	if response.StatusCode == http.StatusOK && isWebPage(response.Header) && response.Header.Get("ETag") == "" {
		response.Body.Close()
		return nil, fmt.Errorf("%w: it is a web page", errNotTheStore)
	}
	return response, nil
}

// toOwnRegion corrects the host of a request for a region that the library does not know.
func (t *bucketTransport) toOwnRegion(request *http.Request) (*http.Request, error) {
	if t.address.lacksZonalHost(request) {
		return t.toZonalHost(request)
	}

	host, differs := regionalHost(request.URL.Host, t.address.region)
	if !differs {
		return request, nil
	}
	keys, err := t.keys.GetWithContext(nil)
	if err != nil {
		return nil, err
	}
	return withHost(request, host, t.address.region, keys), nil
}

// listingTransport carries the requests of one listing, one at a time.
type listingTransport struct {
	next http.RoundTripper
	ctx  context.Context // of the current request
}

// maxPageBytes is far more than a thousand names take.
const maxPageBytes = 16 << 20

// RoundTrip gives a request its context, and rejects a success that is no listing.
func (t *listingTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(request.WithContext(t.ctx))
	if err != nil || response.StatusCode != http.StatusOK {
		return response, err
	}
	if !request.URL.Query().Has("list-type") {
		// It asks a directory bucket for a session.
		return response, nil
	}

	body, err := io.ReadAll(io.LimitReader(response.Body, maxPageBytes))
	response.Body.Close()
	if err != nil {
		return nil, err
	}
	if !isListing(body) {
		return nil, fmt.Errorf("%w: it is no listing", errNotTheStore)
	}

	response.Body = io.NopCloser(bytes.NewReader(body))
	return response, nil
}
