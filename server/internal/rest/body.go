package rest

import (
	"compress/gzip"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
)

const (
	// maxBody bounds a body, also once it is unpacked, and maxRecords the records in it.
	maxBody    = 8 << 20
	maxRecords = 50_000
	// freeMemory is what a request may use without the budget, so that small ones always pass.
	freeMemory = 32 << 10
	// MinBodyMemory lets the largest request pass.
	MinBodyMemory = 32 << 20
)

// reserve counts n more bytes until the response is written. It never waits: requests that each hold
// a part would wait for each other.
func (c *call) reserve(n int) error {
	c.used += int64(n)
	need := c.used - c.held - freeMemory
	switch {
	case need <= 0:
		return nil
	case c.used > MinBodyMemory:
		return problemf(http.StatusRequestEntityTooLarge, "the records have too many headers for one request").hint(splitHint)
	case !c.api.memory.TryAcquire(need + freeMemory):
		return problemf(http.StatusServiceUnavailable, "other requests hold the memory for bodies").
			hint("try again, with fewer requests at a time, or raise millrace.request.memory.bytes")
	}
	c.held += need + freeMemory
	return nil
}

const splitHint = "send the records in several requests"

// body reads the whole body. It takes memory as the bytes arrive, not as they are announced.
func (c *call) body() ([]byte, error) {
	tooLarge := problemf(http.StatusRequestEntityTooLarge, "a body may have %d MiB at most, also when unpacked", maxBody>>20).hint(splitHint)
	if c.r.ContentLength > maxBody {
		return nil, tooLarge
	}
	var source io.Reader = http.MaxBytesReader(c.w, c.r.Body, maxBody)
	var err error
	what, most := "body", maxBody
	switch encoding := strings.ToLower(strings.Join(c.r.Header.Values("Content-Encoding"), ",")); encoding {
	case "", "identity":
		if c.r.ContentLength >= 0 {
			most = int(c.r.ContentLength)
		}
	case "gzip":
		what = "gzip body"
		if source, err = gzip.NewReader(source); err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
	default:
		return nil, problemf(http.StatusUnsupportedMediaType, "Content-Encoding %.40q is not supported; gzip is", encoding)
	}
	body := []byte{}
	for err == nil && len(body) <= most {
		if len(body) == cap(body) {
			size := min(max(4*len(body), freeMemory/2), most+1) // a spare byte to read EOF with
			if err := c.reserve(size - len(body)); err != nil {
				return nil, err
			}
			body = append(make([]byte, 0, size), body...)
		}
		var n int
		n, err = source.Read(body[len(body):cap(body)])
		body = body[:len(body)+n]
	}
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
		return nil, problemf(http.StatusRequestTimeout, "the body did not arrive within %v", stallTimeout)
	}
	switch {
	case len(body) > most || errors.As(err, new(*http.MaxBytesError)):
		return nil, tooLarge
	case err != io.EOF:
		return nil, invalid("the %s is cut off or corrupt: %v", what, err)
	}
	return body, nil
}

// mediaType returns the Content-Type in lower case, without its parameters.
func (c *call) mediaType() string {
	name, _, _ := strings.Cut(c.r.Header.Get("Content-Type"), ";")
	return strings.ToLower(strings.TrimSpace(name))
}

// parse runs a parser of JSON. A text with a million members takes twenty times its size before it can
// be rejected, so large ones are parsed one at a time.
func parse[T any](c *call, parser func([]byte) (T, error), text []byte) (T, error) {
	if len(text) > freeMemory {
		c.api.parsing.Lock()
		defer c.api.parsing.Unlock()
	}
	return parser(text)
}
