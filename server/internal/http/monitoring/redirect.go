package monitoring

import (
	"cmp"
	"net/http"
	"net/url"
	"reflect"
	"strings"
)

var redirectType = reflect.TypeOf(http.RedirectHandler("", 0))

// relativeRedirects serves a mux. Its own redirects, which add a slash or clean a path, begin at the
// root, and so would leave the prefix that a proxy has taken off.
func relativeRedirects(mux *http.ServeMux) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if handler, _ := mux.Handler(r); reflect.TypeOf(handler) == redirectType {
			w.Header().Set("Content-Type", "text/plain") // keeps the mux from writing the link into a body
			w = relativeLocation{w, r.URL}
		}
		mux.ServeHTTP(w, r)
	})
}

type relativeLocation struct {
	http.ResponseWriter
	from *url.URL
}

// WriteHeader implements http.ResponseWriter.
func (w relativeLocation) WriteHeader(status int) {
	if to, err := url.Parse(w.Header().Get("Location")); err == nil && strings.HasPrefix(to.Path, "/") {
		directory := w.from.ResolveReference(&url.URL{Path: "."}).EscapedPath()
		up := strings.Repeat("../", max(strings.Count(directory, "/")-1, 0))
		to.Path, to.RawPath = cmp.Or(up+to.Path[1:], "./"), up+to.EscapedPath()[1:]
		w.Header().Set("Location", to.String())
	}
	w.ResponseWriter.WriteHeader(status)
}
