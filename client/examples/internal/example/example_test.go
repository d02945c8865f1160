package example

import (
	"errors"
	"net"
	"strings"
	"testing"

	"github.com/millrace/millrace/client"
)

func TestWithoutAClusterItSaysHowToStartOne(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() { // the port stays the test's own, and is no broker
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			conn.Close()
		}
	}()
	err = run(nil, l.Addr().String())
	if !errors.Is(err, client.ErrUnreachable) || !strings.Contains(client.Hint(err), "millrace dev") {
		t.Errorf("error %v, hint %q", err, client.Hint(err))
	}
}
