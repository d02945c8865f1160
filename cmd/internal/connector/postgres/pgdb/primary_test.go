package pgdb

import (
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
)

// loginResponse is what a server sends to a new connection.
type loginResponse []pgproto3.BackendMessage

var (
	fromPrimary = loginResponse{&pgproto3.AuthenticationOk{}, &pgproto3.ReadyForQuery{TxStatus: 'I'}}
	fromStandby = loginResponse{
		&pgproto3.AuthenticationOk{},
		&pgproto3.ParameterStatus{Name: "in_hot_standby", Value: "on"},
		&pgproto3.ReadyForQuery{TxStatus: 'I'},
	}
	refused = loginResponse{&pgproto3.ErrorResponse{Severity: "FATAL", Code: "28000", Message: "no pg_hba.conf entry"}}
)

type mockServer struct {
	net.Listener
	logins atomic.Int32
}

// startMock returns a server that gives the responses in turn, and then repeats the last.
func startMock(t *testing.T, responses ...loginResponse) *mockServer {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })

	server := &mockServer{Listener: listener}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}

			count := int(server.logins.Add(1))
			go respond(conn, responses[min(count, len(responses))-1])
		}
	}()
	return server
}

func respond(conn net.Conn, response loginResponse) {
	defer conn.Close()

	backend := pgproto3.NewBackend(conn, conn)
	if _, err := backend.ReceiveStartupMessage(); err != nil {
		return
	}

	for _, message := range response {
		backend.Send(message)
	}
	_ = backend.Flush() // the client reports a failure

	for len(response) > 0 {
		message, _ := backend.Receive()
		if _, isQuery := message.(*pgproto3.Query); !isQuery {
			return
		}
		backend.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
		_ = backend.Flush()
	}
}

// loginTo names servers in a URL. One that is named twice is tried twice, as it is with and without TLS.
func loginTo(servers ...*mockServer) Login {
	var hosts []string
	for _, server := range servers {
		hosts = append(hosts, server.Addr().String())
	}
	return Login{URL: "postgres://capture@" + strings.Join(hosts, ",") + "/shop?sslmode=disable"}
}

func TestStandbyGetsOneLogin(t *testing.T) {
	standby := startMock(t, fromStandby, refused)

	_, err := Connect(t.Context(), loginTo(standby, standby))
	if !errors.Is(err, errStandby) || !IsTransient(err) {
		t.Errorf("got %v, want to wait for a primary", err)
	}
}

func TestStandbyHidesNoRefusal(t *testing.T) {
	_, err := Connect(t.Context(), loginTo(startMock(t, fromStandby), startMock(t, refused)))
	if codeOf(err) != "28000" || IsTransient(err) {
		t.Errorf("got %v, want the primary's refusal", err)
	}
}

func TestStreamGoesStraightToPrimary(t *testing.T) {
	broken := startMock(t, loginResponse{})
	primary := startMock(t, refused, fromPrimary)

	config, err := loginTo(broken, primary, primary).config()
	if err != nil {
		t.Fatal(err)
	}

	conn, err := pgx.ConnectConfig(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	db := &DB{conn: conn}
	defer db.Close()

	stream, err := db.OpenStream(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()

	if logins := broken.logins.Load(); logins != 1 {
		t.Errorf("the broken server was tried %d times, want once", logins)
	}
}
