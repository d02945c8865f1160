package api

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/auth/login"
	"github.com/millrace/millrace/server/internal/auth/sasl"
	"github.com/millrace/millrace/server/internal/network"
)

// These tests take packages network, login and sasl together with the real handlers.

// testCredential is that of the password "secret".
var testCredential = sync.OnceValues(func() (metadata.Credential, error) {
	return sasl.NewCredential(metadata.ScramSHA256, "secret", sasl.DefaultIterations)
})

// loginNode has a listener with PLAIN, whose logins last an hour, and SCRAM-SHA-256, whose logins do
// not end. Its users are alice and bob.
type loginNode struct {
	*testNode
	t       *testing.T
	service *login.Service
}

func newLoginNode(t *testing.T, files int64, settings map[string]string) *loginNode {
	n := newNode(t, apitest.Options{Brokers: 1, Settings: settings}, nil)
	n.listener.CreationRate = func() int { return 1 << 30 }
	n.Logger = slog.New(everyLevel{n.Logger.Handler()})
	return n.listenWithLogin(t, files)
}

// listenWithLogin makes Dial reach a new listener with SASL.
func (n *testNode) listenWithLogin(t *testing.T, files int64) *loginNode {
	l := &loginNode{n, t, login.New(login.Deps{Metadata: n.Cluster, Logger: n.Logger, Draining: n.Draining})}
	l.change(l.creation("alice"), l.creation("bob"))
	config := n.listener
	config.Name, config.Protocol = "IN", "SASL_PLAINTEXT"
	config.SASL = l.service.ForListener(login.Options{Listener: "IN", MaxBytes: 64 << 10, FailureDelay: 100 * time.Millisecond, Offers: []login.Offer{
		{Mechanism: l.service.ByPassword(sasl.Plain), MaxLifetime: time.Hour}, {Mechanism: l.service.ByPassword(sasl.ScramSHA256)}}})
	config.IdleTimeout = 0
	n.ListenOnPipes(t, config, files)
	var wg sync.WaitGroup
	closeIf := n.Listener.CloseIf
	wg.Go(func() { l.service.Run(t.Context(), closeIf) })
	t.Cleanup(wg.Wait)
	return l
}

// everyLevel lets debug lines through.
type everyLevel struct{ slog.Handler }

func (everyLevel) Enabled(context.Context, slog.Level) bool { return true }

func (n *loginNode) creation(name string) metadata.UserChange {
	credential, err := testCredential()
	apitest.Must(n.t, err)
	return metadata.UserChange{Name: name, Set: []metadata.Credential{credential}}
}

func deletion(name string) metadata.UserChange {
	return metadata.UserChange{Name: name, Remove: []metadata.Mechanism{metadata.ScramSHA256}}
}

func (n *loginNode) change(changes ...metadata.UserChange) {
	n.Cluster.MustChange(&metadata.AlterUsers{Changes: changes})
}

func handshakeFor(mechanism string) kmsg.Request {
	return &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: mechanism}
}

func plainToken(name, password string) kmsg.Request {
	return &kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: []byte("\x00" + name + "\x00" + password)}
}

// plain tries a login, and returns the client's error message, if any, and how long it took.
func (n *loginNode) plain(c *apitest.Client, name, password string) (failure string, took time.Duration) {
	n.t.Helper()
	began := time.Now()
	c.Request(n.t, handshakeFor(sasl.Plain))
	resp := c.Request(n.t, plainToken(name, password)).(*kmsg.SASLAuthenticateResponse)
	return apitest.Text(resp.ErrorMessage), time.Since(began)
}

func (n *loginNode) loggedIn(host, name string) *apitest.Client {
	n.t.Helper()
	c := n.DialFrom(host)
	if failure, _ := n.plain(c, name, "secret"); failure != "" {
		n.t.Fatal(failure)
	}
	synctest.Wait()
	return c
}

// isOpen reports whether the broker has left a connection open.
func isOpen(c *apitest.Client) bool {
	synctest.Wait()
	defer c.SetReadDeadline(time.Time{})
	_ = c.SetReadDeadline(time.Now()) // the Read fails too if the pipe is closed
	_, err := c.Read(make([]byte, 1))
	return errors.Is(err, os.ErrDeadlineExceeded)
}

// wantRejected checks that a connection is closed, with one line in the log and one count.
func (n *loginNode) wantRejected(c *apitest.Client, reason sasl.Reason, line string) {
	n.t.Helper()
	if isOpen(c) || n.Logged(line) != 1 || n.Logged("level=WARN") != 1 || n.service.Counts()[login.Series{Listener: "IN", Reason: reason}] != 1 {
		n.t.Errorf("open: %t; counts: %v; want %q in the log:\n%s", isOpen(c), n.service.Counts(), line, n.Log())
	}
}

// Old kafka-python sends its tokens with a length and no header.
func TestLoginWithBareTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newLoginNode(t, 0, nil)
		exchange := func(c *apitest.Client, token []byte) ([]byte, error) {
			c.MustWrite(t, append(binary.BigEndian.AppendUint32(nil, uint32(len(token))), token...))
			var length uint32
			err := binary.Read(c, binary.BigEndian, &length)
			reply, _ := io.ReadAll(io.LimitReader(c, int64(length)))
			return reply, err
		}
		c := n.Dial()
		c.Request(t, &kmsg.SASLHandshakeRequest{Mechanism: sasl.ScramSHA256})
		session, token, err := scram.Auth{User: "alice", Pass: "secret"}.AsSha256Mechanism().Authenticate(t.Context(), "")
		for done := false; !done; {
			apitest.Must(t, err)
			reply, _ := exchange(c, token)
			done, token, err = session.Challenge(reply)
		}
		apitest.Elapse(48 * time.Hour)
		c.Request(t, &kmsg.MetadataRequest{})
		if s := n.Sessions()[0]; s.Principal != "User:alice" || s.Mechanism != sasl.ScramSHA256 || !s.ByPassword {
			t.Errorf("the session is %+v", s)
		}
		if resp := c.Request(t, handshakeFor(sasl.ScramSHA256)).(*kmsg.SASLHandshakeResponse); resp.ErrorCode != kerr.IllegalSaslState.Code || !isOpen(c) {
			t.Errorf("a login without an end was renewed: %+v", resp)
		}
		for _, password := range []string{"secret", "guess"} {
			c = n.Dial()
			c.Request(t, &kmsg.SASLHandshakeRequest{Mechanism: sasl.Plain})
			if reply, err := exchange(c, []byte("\x00bob\x00"+password)); len(reply) > 0 || (err == nil) != (password == "secret") {
				t.Errorf("PLAIN with %s: %q, %v", password, reply, err)
			}
		}
		n.wantRejected(c, sasl.BadCredentials, `mechanism=PLAIN user=bob err="wrong password"`)
	})
}

// S4: each mistake closes the connection with one line, and S1: as soon as its first bytes show it.
func TestMistakesBeforeLogin(t *testing.T) {
	frame := func(r kmsg.Request) []byte { return apitest.Frame(1, r) }
	versions, handshake := kmsg.Request(&kmsg.ApiVersionsRequest{}), handshakeFor(sasl.Plain)
	tagged := &kmsg.SASLAuthenticateRequest{Version: 2}
	for i := range uint32(5000) {
		tagged.UnknownTags.Set(i, nil)
	}
	for _, c := range []struct {
		served []kmsg.Request
		then   []byte
		reason sasl.Reason
		line   string
	}{
		{[]kmsg.Request{versions}, frame(&kmsg.MetadataRequest{})[:6], "no_sasl", "it sent Metadata without a login; give it security.protocol=SASL_PLAINTEXT, a mechanism (PLAIN, SCRAM-SHA-256)"},
		{[]kmsg.Request{handshakeFor("GSSAPI")}, nil, "mechanism", "Kerberos"},
		{[]kmsg.Request{handshakeFor(sasl.OAuthBearer)}, nil, "mechanism", "or name it in listener.name.in.sasl.enabled.mechanisms"},
		{[]kmsg.Request{handshakeFor("hunter2")}, nil, "mechanism", "an unknown mechanism; set the client's mechanism to PLAIN or SCRAM-SHA-256"},
		{[]kmsg.Request{handshake, handshake}, nil, "protocol", "SaslHandshake twice"},
		{[]kmsg.Request{plainToken("alice", "secret")}, nil, "protocol", "before SaslHandshake"},
		{[]kmsg.Request{handshake}, frame(versions), "protocol", "ApiVersions in the middle"},
		{[]kmsg.Request{handshake}, frame(tagged), "protocol", "tagged fields"},
		{[]kmsg.Request{handshake}, []byte{0, 1, 0, 1, 0, 36}, "protocol", "65537 bytes, allowed are 65536"},
		{[]kmsg.Request{&kmsg.SASLHandshakeRequest{Mechanism: sasl.Plain}}, []byte{255, 255, 255, 255}, "protocol", "sasl.server.max.receive.size"},
		{[]kmsg.Request{versions}, frame(versions), "no_sasl", "ApiVersions again"},
		{nil, []byte{127, 255, 255, 255}, "protocol", "length out of bounds"},
		{nil, []byte("\x00\x00\x00\x0c\x00zoe\x00hunter2"), "protocol", "no Kafka request"},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newLoginNode(t, 0, nil)
			client := n.Dial()
			for _, request := range c.served {
				client.Request(t, request)
			}
			_, _ = client.Write(c.then) // the broker need not read all of it
			apitest.Elapse(failedLoginGrace)
			n.wantRejected(client, c.reason, c.line)
		})
	}
}

// A client that is newer than the broker may try other versions, but not for ever.
func TestRequestsBeforeLoginAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newLoginNode(t, 0, nil)
		client := n.Dial()
		for range 8 {
			var size uint32
			_, _ = client.Write(apitest.Frame(1, &kmsg.ApiVersionsRequest{Version: 99}))
			if err := binary.Read(client, binary.BigEndian, &size); err != nil {
				t.Fatal(err)
			}
			_, _ = io.CopyN(io.Discard, client, int64(size))
		}
		apitest.Elapse(failedLoginGrace)
		n.wantRejected(client, "protocol", "8 requests")
	})
}

func TestSecondHandshakeListsNoMechanisms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := newLoginNode(t, 0, nil).Dial()
		client.Request(t, handshakeFor(sasl.Plain))
		if resp := client.Request(t, handshakeFor(sasl.Plain)).(*kmsg.SASLHandshakeResponse); resp.ErrorCode != kerr.IllegalSaslState.Code || len(resp.SupportedMechanisms) > 0 {
			t.Errorf("the response is %+v", resp)
		}
	})
}

// S4, S9: no other API gets past its first six bytes.
func TestEveryAPINeedsALogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newLoginNode(t, 0, nil)
		for _, row := range apis {
			c := n.Dial()
			c.MustWrite(t, apitest.Frame(1, kmsg.RequestForKey(row.key))[:6])
			if isOpen(c) != row.preAuth {
				t.Errorf("after %s the connection is open: %t", row.name, isOpen(c))
			}
		}
	})
}

// S4: a large Produce that is sent behind a wrong password is neither read nor written.
func TestProduceBehindAFailedLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newLoginNode(t, 0, nil)
		n.Topic(t, "t", 1, nil)
		c := n.Dial()
		c.Request(t, handshakeFor(sasl.Plain))
		frames := slices.Concat(apitest.Frame(1, plainToken("alice", "guess")), apitest.Frame(2, apitest.ProduceRequest("t", 0, apitest.ZeroBatch(900<<10))))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		read := make(chan int)
		go func() { size, _ := c.Write(frames); read <- size }()
		c.Receive(t)
		size := <-read
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; size > apitest.ReadBuffer || allocated > 64<<10 || len(n.Cluster.Replica("t", 0).Frames) > 0 {
			t.Errorf("the broker read %d bytes, allocated %d, and wrote %d batches", size, allocated, len(n.Cluster.Replica("t", 0).Frames))
		}
		n.wantRejected(c, sasl.BadCredentials, "wrong password")
	})
}

// S4, S5: neither requests nor single bytes extend the ten seconds, and a client need not read.
func TestLoginHasTenSeconds(t *testing.T) {
	versions := apitest.Frame(1, &kmsg.ApiVersionsRequest{})
	for _, step := range []func(*testing.T, *apitest.Client, int){
		func(t *testing.T, c *apitest.Client, i int) {
			if i == 6 {
				c.Request(t, &kmsg.ApiVersionsRequest{})
			}
		},
		func(t *testing.T, c *apitest.Client, i int) { c.MustWrite(t, versions[i:i+1]) },
		func(t *testing.T, c *apitest.Client, i int) {
			if i == 0 {
				c.MustWrite(t, versions)
			}
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newLoginNode(t, 0, nil)
			c := n.Dial()
			for i := range 7 {
				step(t, c, i)
				apitest.Elapse(1400 * time.Millisecond)
			}
			if n.Listener.Connections() != 1 {
				t.Fatal("the connection was closed early")
			}
			apitest.Elapse(200 * time.Millisecond)
			n.wantRejected(c, "timeout", "within 10s")
		})
	}
}

func TestTimeForALoginCanBeRaised(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newLoginNode(t, 0, map[string]string{"millrace.connection.setup.timeout.ms": "60000"})
		slow, silent := n.Dial(), n.Dial()
		apitest.Elapse(59 * time.Second)
		if failure, _ := n.plain(slow, "alice", "secret"); failure != "" {
			t.Fatal(failure)
		}
		apitest.Elapse(time.Second)
		n.wantRejected(silent, "timeout", "within 1m0s: check the network and the client's load, or raise millrace.connection.setup.timeout.ms")
	})
}

// S5: strangers use up no limit. A flood closes its own connections, while a client from elsewhere
// takes its time over its login.
func TestStrangersGiveWay(t *testing.T) {
	for _, c := range []struct {
		files       int64
		settings    map[string]string
		flood, most int
	}{
		{0, nil, 5000, 1024 + 1},
		{0, map[string]string{"max.connections": "3"}, 30, 3},
		{0, map[string]string{"listener.name.plaintext.max.connections": "4"}, 30, 4},
		{32, nil, 30, network.MaxConnections(32)},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newLoginNode(t, c.files, c.settings)
			established, slow := n.loggedIn("10.0.0.1", "alice"), n.DialFrom("10.0.0.2")
			apitest.Elapse(time.Millisecond)
			for range c.flood {
				n.DialFrom("10.0.0.1")
			}
			if open, used := n.Listener.Connections(), n.Memory.InUse(); open != c.most || used != 0 || !isOpen(established) {
				t.Errorf("%v: %d connections hold %d bytes, want %d", c.settings, open, used, c.most)
			}
			if failure, took := n.plain(slow, "bob", "secret"); failure != "" || took != 0 {
				t.Errorf("%v: %s after %v", c.settings, failure, took)
			}
			synctest.Wait()
			n.loggedIn("10.0.0.3", "bob").Request(t, &kmsg.MetadataRequest{})
			if evicted := n.service.Counts()[login.Series{Listener: "IN", Reason: "evicted"}]; evicted < int64(c.flood-c.most) || n.Logged("level=WARN") > 20 {
				t.Errorf("%v: %d were evicted, with %d lines", c.settings, evicted, n.Logged("level=WARN"))
			}
		})
	}
}

func TestOnlyStrangersGiveWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newLoginNode(t, 0, map[string]string{"max.connections": "2", "max.connections.per.ip": "1"})
		first, stranger := n.loggedIn("10.0.0.1", "alice"), n.DialFrom("10.0.0.2")
		if isOpen(n.DialFrom("10.0.0.1")) || !isOpen(stranger) {
			t.Error("an address that is at its own limit has closed another's connection")
		}
		second := n.loggedIn("10.0.0.3", "bob")
		if isOpen(n.DialFrom("10.0.0.4")) || !isOpen(first) || !isOpen(second) {
			t.Error("max.connections does not hold among clients that are logged in")
		}
	})
}

// S6, and S17: the log has no password, and no name that is not a user's.
func TestFailedLoginsAreDelayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newLoginNode(t, 0, nil)
		want := func(host, name, password string, millis time.Duration) {
			t.Helper()
			failure, took := n.plain(n.DialFrom(host), name, password)
			if took != millis*time.Millisecond || (password != "secret") != (failure == "Authentication failed with PLAIN: wrong user name or password") {
				t.Errorf("%s at %s: %q after %v, want %d ms", name, host, failure, took, millis)
			}
		}
		for _, name := range []string{"hunter2-name", "alice"} {
			for _, millis := range []time.Duration{100, 200, 400, 800, 1600, 3200, 5000, 5000} {
				want("10.0.0.1", name, "hunter2", millis)
			}
		}
		impatient := n.DialFrom("10.0.0.1")
		impatient.Request(t, handshakeFor(sasl.Plain))
		impatient.Send(t, plainToken("alice", "hunter2"))
		impatient.Close()
		want("10.0.0.1", "bob", "secret", 0)
		want("10.0.0.2", "alice", "secret", 0)
		want("10.0.0.1", "alice", "secret", 5000) // or a quick response would tell a guess to be right
		want("10.0.0.1", "alice", "secret", 0)
		apitest.Elapse(time.Minute)
		want("10.0.0.1", "hunter2-name", "hunter2", 100)
		for _, secret := range []string{"hunter2", "secret", base64.StdEncoding.EncodeToString([]byte("hunter2"))[:8]} {
			if n.Logged(secret) > 0 || n.Logged("a client logged in") != 4 {
				t.Errorf("the log is\n%s", n.Log())
			}
		}
	})
}

func TestReauthenticationWithRequestsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newLoginNode(t, 0, nil)
		n.Topic(t, "t", 1, nil)
		replica := n.Cluster.Replica("t", 0)
		replica.Decide(func(_ []byte, p *apitest.Proposal) bool {
			time.AfterFunc(time.Second, func() { p.Resolve(apitest.OKResult(0), nil) })
			return true
		})
		c := n.loggedIn("10.0.0.1", "alice")
		produce := []kmsg.Request{apitest.ProduceRequest("t", 0, apitest.Batch(0))}
		requests := slices.Concat(slices.Repeat(produce, 64), []kmsg.Request{handshakeFor(sasl.Plain), plainToken("alice", "secret")}, produce)
		var frames []byte
		for i, request := range requests {
			frames = append(frames, apitest.Frame(int32(i), request)...)
		}
		for round := 1; round <= 3; round++ {
			apitest.Elapse(59 * time.Minute)
			go c.Write(frames)
			for i, request := range requests {
				id, body := c.Receive(t)
				if code := apierror.FirstCode(apitest.DecodeResponse(t, request, body)); id != int32(i) || code != 0 {
					t.Fatalf("response %d is for request %d, with code %d", i, id, code)
				}
			}
			if replica.Set(func(*apitest.Partition) {}); len(replica.Frames) != 65*round {
				t.Fatalf("%d batches in round %d", len(replica.Frames), round)
			}
		}
		n.plain(c, "alice", "secret")
		if failure, took := n.plain(c, "alice", "secret"); failure != "" || took != time.Second {
			t.Errorf("a second re-authentication at once: %q after %v", failure, took)
		}
	})
}

// S13: a login that is not renewed ends.
func TestReauthenticationFails(t *testing.T) {
	for _, c := range []struct {
		requests []kmsg.Request
		reason   sasl.Reason
		line     string
	}{
		{[]kmsg.Request{&kmsg.ApiVersionsRequest{}}, "expired", `user=alice err="the login has expired`},
		{[]kmsg.Request{handshakeFor(sasl.Plain), plainToken("bob", "secret")}, "credentials", "cannot change the user"},
		{[]kmsg.Request{handshakeFor(sasl.Plain), plainToken("alice", "guess")}, "credentials", "wrong password"},
		{[]kmsg.Request{handshakeFor(sasl.ScramSHA256), plainToken("alice", "secret")}, "mechanism", "cannot change the mechanism"},
		{[]kmsg.Request{handshakeFor(sasl.Plain), &kmsg.MetadataRequest{}}, "protocol", "Metadata in the middle"},
		{[]kmsg.Request{handshakeFor(sasl.Plain)}, "timeout", "within 10s"},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newLoginNode(t, 0, nil)
			client := n.loggedIn("10.0.0.1", "alice")
			go io.Copy(io.Discard, client)
			apitest.Elapse(time.Hour + time.Millisecond)
			for _, request := range c.requests {
				client.Send(t, request)
			}
			apitest.Elapse(apitest.HandshakeTimeout)
			n.wantRejected(client, c.reason, c.line)
		})
	}
}

// S13: deleting a user closes the user's connections at once, even if the name is given out again. So
// does a new password, and a further mechanism does not.
func TestDeletedUsersAreDisconnected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newLoginNode(t, 0, nil)
		alice, bob := n.loggedIn("10.0.0.1", "alice"), n.loggedIn("10.0.0.1", "bob")
		other, _ := sasl.NewCredential(metadata.ScramSHA512, "other", sasl.DefaultIterations)
		n.change(deletion("alice"), metadata.UserChange{Name: "bob", Set: []metadata.Credential{other}})
		n.change(n.creation("alice"))
		if isOpen(alice) || !isOpen(bob) || n.Logged("its user was deleted") != 1 {
			t.Errorf("open are alice: %t, bob: %t\n%s", isOpen(alice), isOpen(bob), n.Log())
		}

		replaced, _ := sasl.NewCredential(metadata.ScramSHA256, "other", sasl.DefaultIterations)
		n.change(metadata.UserChange{Name: "bob", Set: []metadata.Credential{replaced}})
		if isOpen(bob) {
			t.Error("a connection outlasts its password")
		}

		// This login has proved the password, and waits because of a failure before it.
		failing := n.DialFrom("10.0.0.1")
		failing.Request(t, handshakeFor(sasl.Plain))
		failing.Send(t, plainToken("alice", "guess"))
		time.AfterFunc(50*time.Millisecond, func() { n.change(deletion("alice")) })
		if failure, _ := n.plain(n.DialFrom("10.0.0.1"), "alice", "secret"); !strings.Contains(failure, "was deleted") {
			t.Errorf("a login in progress: %q", failure)
		}
	})
}

// Strimzi's user operator salts every password anew when it restarts. Java's client would take an error
// code as final, although its password is right.
func TestLoginThatMeetsANewSaltCanBeRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newLoginNode(t, 0, nil)

		// The second login has proved the password, and waits because of the failure before it.
		var client *apitest.Client
		for _, password := range []string{"guess", "secret"} {
			client = n.DialFrom("10.0.0.1")
			client.Request(t, handshakeFor(sasl.Plain))
			client.Send(t, plainToken("alice", password))
			synctest.Wait()
		}
		salted, _ := sasl.NewCredential(metadata.ScramSHA256, "secret", sasl.DefaultIterations)
		n.change(metadata.UserChange{Name: "alice", Set: []metadata.Credential{salted}})

		if response, _ := io.ReadAll(client); len(response) > 0 {
			t.Errorf("the login gets the response %q", response)
		}
		n.loggedIn("10.0.0.1", "alice")
	})
}

// No bytes without the password lead to a login.
func FuzzBeforeLogin(f *testing.F) {
	for _, version := range []int16{0, 1} {
		f.Add(slices.Concat(apitest.Frame(1, &kmsg.ApiVersionsRequest{Version: 3}), apitest.Frame(2, &kmsg.SASLHandshakeRequest{Version: version, Mechanism: sasl.ScramSHA256}),
			apitest.Frame(3, &kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: []byte("n,,n=alice,r=x")}), apitest.Frame(4, &kmsg.MetadataRequest{})))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		synctest.Test(t, func(t *testing.T) {
			n := newLoginNode(t, 0, nil)
			n.change(deletion("alice"), deletion("bob"))
			c := n.Dial()
			go c.Write(input)
			_, _ = io.Copy(io.Discard, c) // until the broker closes the connection
			if synctest.Wait(); n.Sessions()[0].Principal != "" || n.Logged("panic") > 0 {
				t.Fatal(n.Sessions()[0].Principal, n.Log())
			}
		})
	})
}

const failedLoginGrace = 250 * time.Millisecond

// kafka-python drops a response that it reads together with the end of the connection.
func TestFailedLoginIsNotClosedWithItsResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newLoginNode(t, 0, nil)
		c := n.DialFrom("10.0.0.1")
		if failure, _ := n.plain(c, "alice", "wrong"); failure == "" {
			t.Fatal("a wrong password was accepted")
		}
		responded := time.Now()
		if _, err := c.Read(make([]byte, 1)); err == nil || time.Since(responded) != failedLoginGrace {
			t.Errorf("%v after %v", err, time.Since(responded))
		}
	})
}
