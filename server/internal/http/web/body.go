package web

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/rawjson"
	"github.com/millrace/millrace/server/internal/http/gateway"
)

const (
	// maxBody bounds a body, also once it is unpacked, and maxRecords the records in it.
	maxBody    = 8 << 20
	maxRecords = 50_000
	// While requests wait for memory, one that holds some must send paceBytes in each paceTime.
	paceBytes, paceTime = 256 << 10, 2 * time.Second
)

const splitHint = "send the records in several requests"

// Body reads the whole body. It takes no memory until the first bytes have arrived.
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
	body, deadline := []byte{}, time.Now().Add(stallTimeout)
	for err == nil && len(body) <= most {
		if len(body) == cap(body) {
			size := min(max(4*len(body), freeMemory/2), most+1) // a spare byte to read EOF with
			began, err := time.Now(), c.Reserve(size-len(body))
			if waited := time.Since(began); waited > time.Second { // that is not the client's delay
				deadline = deadline.Add(waited)
				_ = http.NewResponseController(c.W).SetReadDeadline(deadline)
			}
			if err != nil {
				return nil, err
			}
			body = append(make([]byte, 0, size), body...)
		}
		var n int
		n, err = c.fill(source, body[len(body):min(cap(body), len(body)+paceBytes)])
		body = body[:len(body)+n]
	}
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
		return nil, Errorf(http.StatusRequestTimeout, "the body did not arrive within %v", stallTimeout)
	}
	switch {
	case len(body) > most || errors.As(err, new(*http.MaxBytesError)):
		return nil, tooLarge
	case err == errTooSlow:
		return nil, err
	case err != io.EOF:
		return nil, Invalid("the %s is cut off or corrupt: %v", what, err)
	}
	return body, nil
}

var errTooSlow = Errorf(http.StatusServiceUnavailable, "the body arrives too slowly while other requests wait for its memory").
	WithHint("try again, or " + splitHint)

// fill reads all of p, unless the client keeps other requests waiting for too long.
func (c *Call) fill(source io.Reader, p []byte) (n int, err error) {
	if c.reserved > 0 {
		done, result := make(chan struct{}), make(chan error)
		go func() { result <- c.watchPace(done) }()
		defer func() {
			close(done)
			err = cmp.Or(<-result, err)
		}()
	}
	for more := 0; n < len(p) && err == nil; n += more { // io.ReadFull would hide a body that is cut off
		more, err = source.Read(p[n:])
	}
	return n, err
}

func (c *Call) watchPace(done <-chan struct{}) error {
	for {
		select {
		case <-done:
			return nil
		case <-time.After(paceTime):
		}
		if c.Server.memory.hasWaiting() {
			c.W.Header().Set("Connection", "close")
			_ = http.NewResponseController(c.W).SetReadDeadline(time.Now())
			return errTooSlow
		}
	}
}

// MediaType returns the Content-Type in lower case, without its parameters.
func (c *Call) MediaType() string {
	name, _, _ := strings.Cut(c.R.Header.Get("Content-Type"), ";")
	return strings.ToLower(strings.TrimSpace(name))
}

// Parse runs the parser of one record in JSON, after it has reserved what the result may take: a copy of
// the text, and the headers. Large records are parsed one at a time, which bounds the parsers' garbage.
func Parse[T any](c *Call, parser func([]byte) (T, error), text []byte) (none T, _ error) {
	const fewCommas = 100 // not worth a second pass
	headers := 0
	if start := bytes.IndexByte(text, '{'); start >= 0 && bytes.Count(text, []byte(",")) > fewCommas {
		for name, value := range rawjson.Members(text[start:]) {
			if bytes.EqualFold(rawjson.Text(name), []byte("headers")) {
				headers += gateway.HeaderOverhead * rawjson.Len(value)
			}
		}
	}
	if err := c.Reserve(len(text) + headers); err != nil {
		return none, err
	}
	c.used -= int64(headers) // Batch.Add counts them
	if len(text) > freeMemory {
		c.Server.parsing.Lock()
		defer c.Server.parsing.Unlock()
	}
	return parser(text)
}
