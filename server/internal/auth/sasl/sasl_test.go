package sasl

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"testing"

	franz "github.com/twmb/franz-go/pkg/sasl"
	franzplain "github.com/twmb/franz-go/pkg/sasl/plain"
	franzscram "github.com/twmb/franz-go/pkg/sasl/scram"
	xdg "github.com/xdg-go/scram"

	"github.com/millrace/millrace/replication/metadata"
)

// testUsers is the metadata of a cluster at the level of security.
type testUsers struct {
	*metadata.State
	t testing.TB
}

func newUsers(t testing.TB) testUsers {
	u := testUsers{metadata.NewState(), t}
	u.change(&metadata.BootstrapCluster{ClusterID: "test"})
	u.change(&metadata.RegisterBroker{Node: 1, Incarnation: 1, Session: 1, Start: 1, RPCAddress: "host:1", KafkaAddress: "host:2",
		Version: metadata.JoinVersion("", metadata.NewestLevel)})
	u.change(&metadata.SetLevel{Level: metadata.MinLevel})
	u.change(&metadata.ConfirmLevel{Node: 1, Incarnation: 1, Level: metadata.MinLevel})
	return u
}

func (u testUsers) change(command metadata.Command) {
	u.t.Helper()
	encoded, _ := metadata.EncodeCommand(metadata.Origin{Node: 1}, command)
	if result, err := u.Apply(u.View().Index()+1, encoded); err != nil || result.Err() != nil {
		u.t.Fatal(err, result.Err())
	}
}

func (u testUsers) set(name, password string, mechanisms ...metadata.Mechanism) {
	for _, m := range mechanisms {
		c, _ := NewCredential(m, password, DefaultIterations)
		u.change(&metadata.AlterUsers{Changes: []metadata.UserChange{{Name: name, Set: []metadata.Credential{c}}}})
	}
}

// logIn leads a client of franz-go through an exchange.
func logIn(t *testing.T, m Mechanism, client franz.Mechanism) (*Identity, error) {
	t.Helper()
	session, token, err := client.Authenticate(t.Context(), "")
	for exchange := m.Start(); err == nil; {
		reply, identity, failure := exchange.Step(t.Context(), token)
		if failure != nil {
			return nil, failure
		}
		var done bool
		if done, token, err = session.Challenge(reply); done && err == nil {
			return identity, nil
		}
	}
	t.Fatalf("the client rejects the broker: %v", err)
	return nil, nil
}

func wantFailure(t *testing.T, err error, reason Reason, text string) *Failure {
	t.Helper()
	f, ok := errors.AsType[*Failure](err)
	if !ok || f.Reason != reason || !strings.Contains(f.Error(), text) {
		t.Fatalf("got %#v, want a failure of %s with %q", err, reason, text)
	}
	return f
}

// The exchange of RFC 7677, section 3.
func TestScramVector(t *testing.T) {
	salt, _ := base64.StdEncoding.DecodeString("W22ZaJ0SNY7soEsUEjb6gQ==")
	salted, _ := scramKinds[0].Salted("pencil", salt, 4096)
	c, _ := FromSaltedPassword(metadata.ScramSHA256, salt, salted, 4096)
	users := newUsers(t)
	users.change(&metadata.AlterUsers{Changes: []metadata.UserChange{{Name: "user", Set: []metadata.Credential{c}}}})
	e := NewScram(metadata.ScramSHA256, users.View).Start().(*scramExchange)
	e.serverNonce = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
	const nonce = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
	for _, step := range [][2]string{
		{"n,,n=user,r=rOprNGfwEbeRWgbNEkqO", nonce + ",s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"},
		{"c=biws," + nonce + ",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=", "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="},
	} {
		if reply, _, err := e.Step(t.Context(), []byte(step[0])); string(reply) != step[1] {
			t.Fatalf("%s got %s, %v", step[0], reply, err)
		}
	}
}

func TestScramWithOtherImplementations(t *testing.T) {
	users := newUsers(t)
	// SASLprep would change the last password, and Kafka does not apply it.
	for name, password := range map[string]string{"alice": "secret", "a=b,c=2C": "with,comma=", "jürgen": "pä\u00adss\u2168"} {
		users.set(name, password, metadata.ScramSHA256, metadata.ScramSHA512)
		for i, authzid := range []string{"", name} {
			m := NewScram(scramKinds[i].id, users.View)
			auth := franzscram.Auth{Zid: authzid, User: name, Pass: password}
			identity, err := logIn(t, m, []franz.Mechanism{auth.AsSha256Mechanism(), auth.AsSha512Mechanism()}[i])
			user, _ := users.View().User(name)
			want := Identity{Name: name, ByPassword: true, Created: user.Created, Credential: user.Credentials[i]}
			if err != nil || !reflect.DeepEqual(*identity, want) {
				t.Errorf("franz-go, %s, %s: %+v, %v", m.Name(), name, identity, err)
			}
			client, _ := []xdg.HashGeneratorFcn{xdg.SHA256, xdg.SHA512}[i].NewClientUnprepped(name, password, "")
			conversation, exchange := client.NewConversation(), m.Start()
			token, err := conversation.Step("")
			for err == nil && !conversation.Done() {
				var reply []byte
				if reply, _, err = exchange.Step(t.Context(), []byte(token)); err == nil {
					token, err = conversation.Step(string(reply))
				}
			}
			if !conversation.Valid() {
				t.Errorf("xdg-go, %s, %s: %v", m.Name(), name, err)
			}
		}
	}
}

// S7: only the nonce of this exchange counts, in its own form or that of old librdkafka. Each final
// message has a correct proof, so that nothing but the check in question can reject it.
func TestScramTampering(t *testing.T) {
	users := newUsers(t)
	users.set("alice", "secret", metadata.ScramSHA256)
	m, kind := NewScram(metadata.ScramSHA256, users.View), &scramKinds[0]
	stored := findAccount(users.View(), "alice", scramKinds[:]).credential
	salted, _ := kind.Salted("secret", stored.Salt, stored.Iterations)
	begin := func(header, final string) (Exchange, []byte) {
		e := m.Start()
		reply, _, _ := e.Step(t.Context(), []byte(header+"n=alice,r=mine"))
		final = strings.ReplaceAll(final, "YOURS", e.(*scramExchange).serverNonce)
		proof := kind.MAC(salted, "Client Key")
		for i, b := range kind.MAC(stored.StoredKey, "n=alice,r=mine,"+string(reply)+","+final) {
			proof[i] ^= b
		}
		return e, base64.StdEncoding.AppendEncode([]byte(final+",p="), proof)
	}
	for _, c := range []struct{ header, final, failure string }{
		{"n,,", "c=biws,r=mineYOURS", ""},
		{"n,,", "c=biws,r=minemineYOURS", ""},
		{"n,,", "c=biws,r=mineYOURS,x=1", ""},
		{"y,,", "c=eSws,r=mineYOURS", ""},
		{"n,a=alice,", "c=bixhPWFsaWNlLA==,r=mineYOURS", ""},
		{"n,,", "c=biws,r=mine", "nonce"},
		{"n,,", "c=biws,r=YOURS", "nonce"},
		{"n,,", "c=biws,r=othermineYOURS", "nonce"},
		{"n,,", "c=biws,r=mineminemineYOURS", "nonce"},
		{"n,,", "c=biws,r=mineYOURSx", "nonce"},
		{"y,,", "c=biws,r=mineYOURS", "channel binding"},
		{"n,,", "c=bixhPWFkbWluLA==,r=mineYOURS", "channel binding"},
		{"n,,", "c=biws,r=mineYOURS,m=1", "extension"},
		{"n,a=admin,", "c=biws,r=mineYOURS", "has ended"},
	} {
		e, final := begin(c.header, c.final)
		if _, identity, err := e.Step(t.Context(), final); c.failure != "" {
			wantFailure(t, err, BadProtocol, c.failure)
		} else if identity == nil {
			t.Errorf("%+v: %v", c, err)
		}
		_, _, err := e.Step(t.Context(), final)
		wantFailure(t, err, BadProtocol, "has ended")
	}

	_, recorded := begin("n,,", "c=biws,r=mineYOURS")
	replay, _ := begin("n,,", "")
	_, _, err := replay.Step(t.Context(), recorded)
	wantFailure(t, err, BadProtocol, "nonce")

	e, final := begin("n,,", "c=biws,r=mineYOURS")
	users.set("alice", "changed", metadata.ScramSHA256)
	_, _, err = e.Step(t.Context(), final)
	wantFailure(t, err, BadCredentials, "wrong password")
}

var badFirstMessages = map[string]string{
	"":                              "does not begin",
	"\x00alice\x00secret":           "not UTF-8 text",
	"p=tls-unique,,n=alice,r=x":     "channel binding",
	"n,alice,n=alice,r=x":           "does not begin",
	"n,a=admin,n=alice,r=x":         "authorization id",
	"n,,m=ext,n=alice,r=x":          "want n=NAME",
	"n,,n=,r=x":                     "is empty",
	"n,,n=alice=,r=x":               "=3D",
	"n,,n=alice,r=":                 "nonce",
	"n,,n=alice,r=a b":              "nonce",
	"n,,n=alice,r=x,":               "extension",
	"n,,n=alice,r=x,tokenauth=true": "delegation tokens",
	"n,,n=alice,r=x" + strings.Repeat("x", maxScramMessage): "allowed are 4096",
}

func TestScramRejectsFirstMessages(t *testing.T) {
	m := NewScram(metadata.ScramSHA512, newUsers(t).View)
	for message, want := range badFirstMessages {
		_, _, err := m.Start().Step(t.Context(), []byte(message))
		if f := wantFailure(t, err, BadProtocol, want); strings.Contains(f.Message, "alice") {
			t.Errorf("%q repeats the name", f.Message)
		}
	}
}

// S7: a stranger cannot tell which users exist, and the operator can.
func TestUnknownUsersLookLikeUsers(t *testing.T) {
	users := newUsers(t)
	_, err := NewPasswords(users.View).Check(t.Context(), "alice", "secret")
	wantFailure(t, err, BadCredentials, "--bootstrap-user-file")
	users.set("alice", "secret", metadata.ScramSHA256)
	users.set("bob", "secret", metadata.ScramSHA512)
	challenge := regexp.MustCompile(`^r=x\w{26},s=(.{43}=),i=4096$`)
	salt := func(name string) string {
		reply, _, err := NewScram(metadata.ScramSHA256, users.View).Start().Step(t.Context(), []byte("n,,n="+name+",r=x"))
		if !challenge.Match(reply) {
			t.Fatalf("%s got %s, %v", name, reply, err)
		}
		return string(challenge.FindSubmatch(reply)[1])
	}
	seen := map[string]bool{salt("alice"): true, base64.StdEncoding.EncodeToString(scramKinds[0].MAC(nil, "false salt\x00nobody")): true}
	for range 2 { // without a cluster secret, and with one
		for _, name := range []string{"bob", "nobody", "nobody2"} {
			first := salt(name)
			if seen[first] || salt(name) != first {
				t.Errorf("the salt of %s is not steady and its own", name)
			}
			seen[first] = true
		}
		users.change(&metadata.SetClusterSecret{Secret: metadata.Secret{1}})
	}
	for _, c := range []struct{ name, user, detail string }{
		{"alice", "alice", "wrong password"}, {"bob", "bob", "no SCRAM-SHA-256 credential"}, {"nobody", "", "unknown user"},
	} {
		_, err := logIn(t, NewScram(metadata.ScramSHA256, users.View), franzscram.Auth{User: c.name, Pass: "guess"}.AsSha256Mechanism())
		if f := wantFailure(t, err, BadCredentials, c.detail); f.Message != "wrong user name or password" || f.User != c.user {
			t.Errorf("%s: %#v", c.name, f)
		}
	}
}

func TestPlain(t *testing.T) {
	users := newUsers(t)
	users.set("alice", "secret", metadata.ScramSHA256)
	users.set("bob", "other", metadata.ScramSHA512)
	m := NewPlain(NewPasswords(users.View))
	for _, auth := range []franzplain.Auth{{User: "alice", Pass: "secret"}, {Zid: "bob", User: "bob", Pass: "other"}} {
		if identity, err := logIn(t, m, auth.AsMechanism()); err != nil || identity.Name != auth.User || !identity.ByPassword {
			t.Errorf("%s: %+v, %v", auth.User, identity, err)
		}
	}
	for token, want := range map[string]string{
		"\x00alice\x00other": "wrong password", "\x00carol\x00secret": "unknown user", "\x00alice\x00": "empty",
		"bob\x00alice\x00secret": "authorization id", "alice\x00secret": "malformed", "\x00alice\x00secret\x00": "malformed",
	} {
		if _, identity, err := m.Start().Step(t.Context(), []byte(token)); identity != nil || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %+v, %v", token, identity, err)
		}
	}
}

// While every slot is taken, only a remembered password gets a result.
func TestPasswordsAreBoundedAndRemembered(t *testing.T) {
	users := newUsers(t)
	users.set("alice", "secret", metadata.ScramSHA256)
	p := NewPasswords(users.View)
	if _, err := p.Check(t.Context(), "alice", "secret"); err != nil {
		t.Fatal(err)
	}
	for range cap(p.slots) {
		p.slots <- struct{}{}
	}
	impatient, cancel := context.WithCancel(t.Context())
	cancel()
	check := func(password string, want error) {
		t.Helper()
		if _, err := p.Check(impatient, "alice", password); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", password, err, want)
		}
	}
	check("secret", nil)
	check("wrong", context.Canceled)
	users.set("alice", "changed", metadata.ScramSHA256)
	check("secret", context.Canceled)
}

func TestCredentialLimits(t *testing.T) {
	second := func(_ metadata.Credential, err error) error { return err }
	for want, err := range map[string]error{
		"4095 iterations":         second(NewCredential(metadata.ScramSHA256, "x", 4095)),
		"16385 iterations":        second(NewCredential(metadata.ScramSHA256, "x", 16385)),
		"unknown SCRAM mechanism": second(NewCredential(3, "x", 4096)),
		"password is empty":       second(NewCredential(metadata.ScramSHA256, "", 4096)),
		"not UTF-8":               second(NewCredential(metadata.ScramSHA256, "x\x00", 4096)),
		"salt has 0 bytes":        second(FromSaltedPassword(metadata.ScramSHA256, nil, make([]byte, 32), 4096)),
		"SCRAM-SHA-512 needs 64":  second(FromSaltedPassword(metadata.ScramSHA512, []byte{1}, make([]byte, 32), 4096)),
	} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// No messages log in without the password. The fuzzer is given the nonce, so that it reaches the proof.
func FuzzExchanges(f *testing.F) {
	users := newUsers(f)
	users.set("alice", string(processSecret), metadata.ScramSHA256)
	for first := range badFirstMessages {
		f.Add(first, "")
	}
	f.Add("n,a=alice,n=alice,r=x,e=1", "c=biws,r=xy,e=1,p="+base64.StdEncoding.EncodeToString(make([]byte, 32)))
	plain := NewPlain(NewPasswords(users.View))
	f.Fuzz(func(t *testing.T, first, final string) {
		scram := NewScram(metadata.ScramSHA256, users.View).Start()
		scram.(*scramExchange).serverNonce = "y"
		for _, step := range []struct {
			Exchange
			token string
		}{{scram, first}, {scram, final}, {plain.Start(), first}} {
			reply, identity, err := step.Step(t.Context(), []byte(step.token))
			if _, failure := err.(*Failure); identity != nil || failure == (reply != nil) {
				t.Fatalf("%q: %q, %+v, %v", step.token, reply, identity, err)
			}
		}
	})
}
