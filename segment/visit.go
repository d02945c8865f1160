package segment

import (
	"slices"
)

// CheckEach is [Check], and calls visit for each record with the last value of each named header, or
// nil. The arguments are valid only during the call. It inflates one record at a time.
func CheckEach(frame []byte, limits Limits, headers []string, visit func(key, value []byte, headers [][]byte)) (Header, error) {
	return check(frame, limits, &visitor{visit: visit, names: headers, values: make([][]byte, len(headers))})
}

type visitor struct {
	visit  func(key, value []byte, headers [][]byte)
	names  []string
	values [][]byte
	each   func(key, value []byte) // gets every header, unless it is nil
}

func (v *visitor) header(key, value []byte) {
	if v.each != nil {
		v.each(key, value)
	}
	for i, name := range v.names {
		if name == string(key) {
			v.values[i] = value
		}
	}
}

// hold reads until buf has the next n bytes, and so many more that no varint in them moves it. The
// buffer grows only with what arrives, since n is not trusted.
func (w *walker) hold(n int64) bool {
	for w.err == nil && int64(len(w.buf)-w.pos) < n+maxVarlong {
		if len(w.buf)-w.pos == cap(w.buf) {
			w.buf = slices.Grow(w.buf, len(w.buf))
		}
		w.fill(int(min(n+maxVarlong, int64(cap(w.buf)))))
	}
	return n <= int64(len(w.buf)-w.pos)
}
