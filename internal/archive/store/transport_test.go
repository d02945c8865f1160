package store

import (
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
)

func TestParallelDownloadsKeepTheirConnections(t *testing.T) {
	const downloads, rounds = 64, 3
	var connections sync.Map
	var arrived [rounds]sync.WaitGroup
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		connections.Store(r.RemoteAddr, true)

		// The path has one letter more in each round, and all requests of a round are in flight together.
		round := &arrived[len(r.URL.Path)-1]
		round.Done()
		round.Wait()
	}))
	defer server.Close()

	transport, err := words{}.newNetworkTransport("")
	if err != nil {
		t.Fatal(err)
	}
	defer transport.CloseIdleConnections()
	client := http.Client{Transport: transport}

	for round, path := range [rounds]string{"/", "/a", "/aa"} {
		arrived[round].Add(downloads)
		var requests sync.WaitGroup
		for range downloads {
			requests.Go(func() {
				response, err := client.Get(server.URL + path)
				if err != nil {
					t.Error(err)
					arrived[round].Done()
					return
				}
				response.Body.Close()
			})
		}
		requests.Wait()
	}

	opened := 0
	for range connections.Range {
		opened++
	}
	if opened != downloads {
		t.Errorf("%d connections were opened, want %d", opened, downloads)
	}
}
