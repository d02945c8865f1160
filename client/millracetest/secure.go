package millracetest

import (
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/server/admin"
	"github.com/millrace/millrace/server/security"
)

// Secure starts brokers as "millrace security init" sets them up: with TLS, a login, and ACLs
// enforced. [Cluster.Client] and the helpers log in as a superuser by themselves. To test a program
// with its own rights, see [Cluster.CreateUser].
func Secure() Option { return optionFunc(func(o *options) { o.secure = true }) }

// login is how clients reach a secure cluster.
type login struct {
	dir   security.Dir
	tls   *tls.Config
	admin User
}

// newLogin writes the files of so many brokers.
func newLogin(dir security.Dir, nodes int) (*login, error) {
	brokers := make([]security.Broker, nodes)
	for i := range brokers {
		brokers[i].ID = int32(i + 1)
	}
	if err := dir.Init(brokers...); err != nil {
		return nil, err
	}
	config, password, err := dir.AdminLogin()
	return &login{dir: dir, tls: config, admin: User{Name: security.Admin, Password: password}}, err
}

// User is somebody who logs in to a [Secure] cluster with SCRAM or PLAIN.
type User struct{ Name, Password string }

// Login makes a client log in as the user: cluster.Client(user.Login()).
func (u User) Login() client.Option { return client.WithSCRAM(u.Name, u.Password) }

// Right is what a user may do. Besides [Produces] and [Consumes], any ACLs will do;
// [Cluster.CreateUser] fills in their principal.
type Right []admin.ACL

// Produces is the right to write to a topic, also idempotently.
func Produces(topic string) Right {
	return Right{{Operation: kmsg.ACLOperationWrite, ResourceType: kmsg.ACLResourceTypeTopic, Resource: topic}}
}

// Consumes is the right to read a topic, alone or in one of the groups.
func Consumes(topic string, groups ...string) Right {
	right := Right{{Operation: kmsg.ACLOperationRead, ResourceType: kmsg.ACLResourceTypeTopic, Resource: topic}}
	for _, group := range groups {
		right = append(right, admin.ACL{Operation: kmsg.ACLOperationRead, ResourceType: kmsg.ACLResourceTypeGroup, Resource: group})
	}
	return right
}

// CreateUser creates a user of a [Secure] cluster, with a random password and only these rights.
func (c *Cluster) CreateUser(name string, rights ...Right) User {
	c.t.Helper()
	c.needLogin("CreateUser")
	user, acls := User{Name: name, Password: rand.Text()}, slices.Concat(rights...)
	for i := range acls {
		acls[i].Principal = principals.Of(name)
	}
	ctx, cl, done := c.connect()
	defer done()
	service := admin.New(admin.KgoTransport(cl.Kgo()))
	err := service.CreateUser(ctx, name, user.Password, admin.UserOptions{})
	if err == nil && len(acls) > 0 {
		err = service.CreateACLs(ctx, acls...)
	}
	if err != nil {
		c.check(fmt.Errorf("%w%s", err, c.faults()))
	}
	return user
}

// Admin is the superuser of a [Secure] cluster.
func (c *Cluster) Admin() User {
	c.t.Helper()
	return c.needLogin("Admin").admin
}

// CAFile is the PEM file of the CA of a [Secure] cluster, for a program that opens its own clients.
func (c *Cluster) CAFile() string {
	c.t.Helper()
	return c.needLogin("CAFile").dir.CAFile()
}

// TLS returns a configuration that trusts the brokers, or nil unless the cluster is [Secure].
func (c *Cluster) TLS() *tls.Config {
	if c.login == nil {
		return nil
	}
	return c.login.tls.Clone()
}

func (c *Cluster) needLogin(method string) *login {
	c.t.Helper()
	if c.login == nil {
		c.t.Fatalf("millracetest: %s needs a secure cluster: pass millracetest.Secure() to Start", method)
	}
	return c.login
}
