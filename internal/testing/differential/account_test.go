//go:build differential

package differential

import (
	"context"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

const scram256, scram512 = "SCRAM-SHA-256", "SCRAM-SHA-512"

// An account is what a connection logs in with.
type account struct{ name, password, mechanism string }

// admin is the superuser of the secure pair.
var admin = &account{"admin", "differential", scram256}

// by names the account in a report.
func (a *account) by() string {
	if a == nil {
		return ""
	}
	return " by " + a.name
}

// logIn logs a new connection in, if it has an account.
func (c *conn) logIn() error {
	if c.account == nil {
		return nil
	}
	resp, err := c.authenticate(c.account)
	if err == nil && resp.ErrorCode != 0 {
		err = fmt.Errorf("log in as %s at %s: %s", c.account.name, c.address, Format(resp))
	}
	return err
}

// authenticate goes through SCRAM, and returns the broker's last response.
func (c *conn) authenticate(a *account) (*kmsg.SASLAuthenticateResponse, error) {
	auth := scram.Auth{User: a.name, Pass: a.password}
	mechanism := auth.AsSha256Mechanism()
	if a.mechanism == scram512 {
		mechanism = auth.AsSha512Mechanism()
	}
	if _, err := c.call(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: a.mechanism}); err != nil {
		return nil, err
	}
	session, token, err := mechanism.Authenticate(context.Background(), c.address)
	for err == nil {
		var resp kmsg.Response
		if resp, err = c.call(&kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: token}); err != nil {
			break
		}
		last, done := resp.(*kmsg.SASLAuthenticateResponse), true
		if last.ErrorCode == 0 {
			done, token, err = session.Challenge(last.SASLAuthBytes)
		}
		if done {
			return last, err
		}
	}
	return nil, err
}

type upsertion = kmsg.AlterUserSCRAMCredentialsRequestUpsertion

// credential is what sets the account's password.
func (a *account) credential(iterations int32) upsertion {
	u := upsertion{Name: a.name, Mechanism: 1, Iterations: iterations, Salt: []byte("a salt of thirty-two bytes, this")}
	hash := sha256.New
	if a.mechanism == scram512 {
		u.Mechanism, hash = 2, sha512.New
	}
	u.SaltedPassword, _ = pbkdf2.Key(hash, a.password, u.Salt, int(iterations), hash().Size()) // the length is valid
	return u
}

func upsert(all ...upsertion) *kmsg.AlterUserSCRAMCredentialsRequest {
	return &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: all}
}

// newSecureScene is a scene on the pair with login and ACLs. It deletes all ACLs at its end.
func newSecureScene(t *testing.T) *scene {
	brokers, err := run.secure()
	if err != nil {
		t.Fatal(err)
	}
	s := newSceneOn(t, brokers)
	t.Cleanup(s.deleteACLs)
	return s
}

func (s *scene) deleteACLs() {
	for _, c := range []*conn{s.side.kafka, s.side.millrace} {
		mustCall[kmsg.Response](s, c, deleteACLsOf(anyACL))
	}
	s.settle()
}

// must sends a request that Kafka must accept.
func (c *client) must(req kmsg.Request, labels ...string) kmsg.Response {
	c.scene.t.Helper()
	resp := c.do(req, labels...)
	if !accepted(resp) {
		c.scene.t.Fatalf("Kafka rejected %s: %s", Format(req), Format(resp))
	}
	return resp
}

// try is do without the wait for Kafka to apply a change. It is for requests that do not depend on
// each other, after which the scene calls settle once.
func (c *client) try(req kmsg.Request, labels ...string) *exchange {
	c.scene.t.Helper()
	e := c.send(req, labels...)
	if e.receive(); e.millrace != nil && denied(e.millrace) {
		e.labels = append(e.labels, "a right is missing")
	}
	e.judge(e.differences())
	c.scene.diverged = false
	return e
}

// newAccount creates a user of the scene.
func (s *scene) newAccount(suffix, mechanism string) *account {
	s.t.Helper()
	a := &account{s.name(suffix), "the password of " + suffix, mechanism}
	s.must(upsert(a.credential(4096)))
	return a
}

// userWith creates a user with ACLs as s.acl reads them, and connects as that user.
func (s *scene) userWith(suffix string, acls ...string) *client {
	s.t.Helper()
	return s.usersWith(suffix, acls)[0]
}

// usersWith is userWith for several users at once, whose names are numbered.
func (s *scene) usersWith(suffix string, acls ...[]string) (users []*client) {
	s.t.Helper()
	credentials, creations := upsert(), createACLsOf()
	for i, texts := range acls {
		a := &account{s.name(fmt.Sprint(suffix, i)), "a password", scram256}
		credentials.Upsertions, users = append(credentials.Upsertions, a.credential(4096)), append(users, s.connectAs(a))
		for _, text := range texts {
			creations.Creations = append(creations.Creations, s.acl("User:"+a.name, text))
		}
	}
	if !accepted(s.side.try(credentials).kafka) {
		s.t.Fatalf("Kafka rejected %s", Format(credentials))
	}
	s.side.must(creations)
	return users
}

// grant has the superuser create ACLs for the client's user.
func (c *client) grant(acls ...string) {
	s, req := c.scene, createACLsOf()
	s.t.Helper()
	for _, text := range acls {
		req.Creations = append(req.Creations, s.acl("User:"+c.kafka.account.name, text))
	}
	if len(acls) > 0 {
		s.side.must(req)
	}
}

type (
	aclCreation = kmsg.CreateACLsRequestCreation
	aclFilter   = kmsg.DeleteACLsRequestFilter
)

var anyACL = aclFilter{ResourceType: 1, ResourcePatternType: 1, Operation: 1, PermissionType: 1}

// acl reads "[deny] OPERATION TYPE [NAME] [from HOST]". The name is a suffix for s.name, a prefix
// if it ends in *, and the wildcard if it is * alone.
func (s *scene) acl(principal, text string) aclCreation {
	s.t.Helper()
	a := aclCreation{Principal: principal, Host: "*", PermissionType: kmsg.ACLPermissionTypeAllow,
		ResourceName: "kafka-cluster", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral}
	words := strings.Fields(text)
	if i := slices.Index(words, "from"); i >= 0 {
		a.Host, words = words[i+1], words[:i]
	}
	if words[0] == "deny" {
		a.PermissionType, words = kmsg.ACLPermissionTypeDeny, words[1:]
	}
	if a.Operation.UnmarshalText([]byte(words[0])) != nil || a.ResourceType.UnmarshalText([]byte(words[1])) != nil {
		s.t.Fatalf("%q is no ACL", text)
	}
	if len(words) > 2 {
		switch name, prefixed := strings.CutSuffix(words[2], "*"); {
		case name == "":
			a.ResourceName = "*"
		case prefixed:
			a.ResourceName, a.ResourcePatternType = s.name(name), kmsg.ACLResourcePatternTypePrefixed
		default:
			a.ResourceName = s.name(name)
		}
	}
	return a
}

func createACLsOf(all ...aclCreation) *kmsg.CreateACLsRequest {
	return latest(&kmsg.CreateACLsRequest{Creations: all})
}

func deleteACLsOf(all ...aclFilter) *kmsg.DeleteACLsRequest {
	return latest(&kmsg.DeleteACLsRequest{Filters: all})
}

func describeACLsOf(f aclFilter) *kmsg.DescribeACLsRequest {
	return latest(&kmsg.DescribeACLsRequest{ResourceType: f.ResourceType, ResourceName: f.ResourceName, ResourcePatternType: f.ResourcePatternType,
		Principal: f.Principal, Host: f.Host, Operation: f.Operation, PermissionType: f.PermissionType})
}
