package web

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

// Reserve counts n more bytes until the response is written. It never waits: requests that each hold
// a part would wait for each other.
func (c *Call) Reserve(n int) error {
	c.used += int64(n)
	need := c.used - c.held - freeMemory
	switch {
	case need <= 0:
		return nil
	case c.used > MinBodyMemory:
		return Errorf(http.StatusRequestEntityTooLarge, "the records have too many headers for one request").WithHint(splitHint)
	case !c.Server.memory.TryAcquire(need + freeMemory):
		return Errorf(http.StatusServiceUnavailable, "other requests hold the memory for bodies").
			WithHint("try again, with fewer requests at a time, or raise millrace.request.memory.bytes")
	}
	c.held += need + freeMemory
	return nil
}

const splitHint = "send the records in several requests"

// Body reads the whole body. It takes memory as the bytes arrive, not as they are announced.
func (c *Call) Body() ([]byte, error) {
	tooLarge := Errorf(http.StatusRequestEntityTooLarge, "a body may have %d MiB at most, also when unpacked", maxBody>>20).WithHint(splitHint)
	if c.R.ContentLength > maxBody {
		return nil, tooLarge
	}
	var source io.Reader = http.MaxBytesReader(c.W, c.R.Body, maxBody)
	var err error
	what, most := "body", maxBody
	switch encoding := strings.ToLower(strings.Join(c.R.Header.Values("Content-Encoding"), ",")); encoding {
	case "", "identity":
		if c.R.ContentLength >= 0 {
			most = int(c.R.ContentLength)
		}
	case "gzip":
		what = "gzip body"
		if source, err = gzip.NewReader(source); err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
	default:
		return nil, Errorf(http.StatusUnsupportedMediaType, "Content-Encoding %.40q is not supported; gzip is", encoding)
	}
	body := []byte{}
	for err == nil && len(body) <= most {
		if len(body) == cap(body) {
			size := min(max(4*len(body), freeMemory/2), most+1) // a spare byte to read EOF with
			if err := c.Reserve(size - len(body)); err != nil {
				return nil, err
			}
			body = append(make([]byte, 0, size), body...)
		}
		var n int
		n, err = source.Read(body[len(body):cap(body)])
		body = body[:len(body)+n]
	}
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
		return nil, Errorf(http.StatusRequestTimeout, "the body did not arrive within %v", stallTimeout)
	}
	switch {
	case len(body) > most || errors.As(err, new(*http.MaxBytesError)):
		return nil, tooLarge
	case err != io.EOF:
		return nil, Invalid("the %s is cut off or corrupt: %v", what, err)
	}
	return body, nil
}

// MediaType returns the Content-Type in lower case, without its parameters.
func (c *Call) MediaType() string {
	name, _, _ := strings.Cut(c.R.Header.Get("Content-Type"), ";")
	return strings.ToLower(strings.TrimSpace(name))
}

// Parse runs a parser of JSON. A text with a million members takes twenty times its size before it can
// be rejected, so large ones are parsed one at a time.
func Parse[T any](c *Call, parser func([]byte) (T, error), text []byte) (T, error) {
	if len(text) > freeMemory {
		c.Server.parsing.Lock()
		defer c.Server.parsing.Unlock()
	}
	return parser(text)
}
