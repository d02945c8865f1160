package network

import "github.com/millrace/millrace/log"

// Response is an encoded response, length prefix included: a sequence of byte slices and of ranges
// of segment files. The zero value is empty.
type Response struct {
	// ErrorCode is the first error code in the response, for Pending.Done.
	ErrorCode int16
	// More says that the next response is ready, so that a small one may wait to share its write.
	// Only a response that consists of one byte slice may set it.
	More bool
	// Release, unless nil, releases what the response holds, such as open files and memory. It is
	// called once, after the response was written or the write has failed. The responses of
	// Idempotent routes must not need it.
	Release func()

	parts []part
	size  int64
}

// part is a piece of a response: bytes, or a slice of a log that lies in a file.
type part struct {
	bytes []byte
	slice *log.Slice
}

// AddBytes appends b without copying it.
func (r *Response) AddBytes(b []byte) {
	r.parts = append(r.parts, part{bytes: b})
	r.size += int64(len(b))
}

// AddSlice appends the records of s, which must stay valid until Release.
func (r *Response) AddSlice(s *log.Slice) {
	if s.File == nil {
		r.AddBytes(s.Bytes)
		return
	}
	r.parts = append(r.parts, part{slice: s})
	r.size += s.Length
}

// Size returns the length of the response in bytes. That of a nil response is 0.
func (r *Response) Size() int64 {
	if r == nil {
		return 0
	}
	return r.size
}

func (r *Response) close() {
	if r != nil && r.Release != nil {
		r.Release()
	}
}
