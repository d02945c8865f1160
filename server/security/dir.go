package security

import (
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/server/internal/auth/certs"
	"github.com/millrace/millrace/server/internal/auth/users"
)

// Admin is the name of the superuser that [Dir.Init] prepares.
const Admin = "admin"

// The names of files.
const (
	caFile        = "ca.crt"
	caKeyFile     = "ca/ca.key"
	configFile    = "millrace.yaml"
	bootstrapFile = "admin.user"
	passwordFile  = "admin.password"
	finalFile     = "millrace-final.yaml"
	clientsDir    = "clients"

	nodeCertificate, nodeKey     = "node.crt", "node.key"
	clientCertificate, clientKey = "client.crt", "client.key"
)

// Dir is the path of a directory that [Dir.Init] writes.
type Dir string

func (d Dir) path(names ...string) string {
	return filepath.Join(append([]string{string(d)}, names...)...)
}

func (d Dir) caKey() string { return d.path(caKeyFile) }

func nodeName(id int32) string { return fmt.Sprintf("node-%d", id) }

// CAFile is the certificate of the CA, which every client needs.
func (d Dir) CAFile() string { return d.path(caFile) }

// Node is the directory of a broker, and its --certs-dir. It can be copied alone.
func (d Dir) Node(id int32) string { return d.path(nodeName(id)) }

// ConfigFile is the --config of a broker.
func (d Dir) ConfigFile(id int32) string { return d.path(nodeName(id), configFile) }

// FinalConfigFile is the --config of a Migrating broker after the migration.
func (d Dir) FinalConfigFile(id int32) string { return d.path(nodeName(id), finalFile) }

// BootstrapUserFile is the --bootstrap-user-file of a broker. It has verifiers and no password.
func (d Dir) BootstrapUserFile(id int32) string { return d.path(nodeName(id), bootstrapFile) }

// AdminFiles are the files of clients that log in as [Admin].
func (d Dir) AdminFiles() ClientFiles { return clientFilesIn(d.path(Admin)) }

// AdminLogin returns what a Go client needs to log in as [Admin].
func (d Dir) AdminLogin() (config *tls.Config, password string, err error) {
	bundle, err := certs.Load(certs.Files{CA: d.CAFile()})
	if err != nil {
		return nil, "", err
	}
	text, err := os.ReadFile(d.path(Admin, passwordFile))
	if err != nil {
		return nil, "", err
	}
	return &tls.Config{RootCAs: bundle.Roots}, strings.TrimSpace(string(text)), nil
}

// Init writes the directory for a cluster of these brokers, with a new CA and a random password for
// [Admin]. The directory must be absent or empty: otherwise the error matches fs.ErrExist. After an
// error nothing is written.
func (d Dir) Init(brokers ...Broker) error {
	switch {
	case d == "":
		return errNoDirectory
	case len(brokers) == 0:
		return errors.New("a cluster needs a broker")
	}

	cluster, err := newCredentials()
	if err != nil {
		return err
	}

	all := tree{}
	for i, b := range brokers {
		if slices.ContainsFunc(brokers[:i], func(other Broker) bool { return other.ID == b.ID }) {
			return fmt.Errorf("two brokers have the id %d", b.ID)
		}
		files, _, err := b.files(cluster.ca, cluster.bootstrap)
		if err != nil {
			return err
		}
		all.add(nodeName(b.ID), files)
	}

	logins := addresses(brokers, configs.SASLSSL)
	if len(logins) == 0 {
		return errors.New("no broker has a SASL_SSL listener, so the superuser could not log in")
	}
	files, err := cluster.files(d, logins)
	if err != nil {
		return err
	}
	maps.Copy(all, files)
	return all.create(string(d))
}

var errNoDirectory = errors.New("the name of the directory is empty")

// credentials are the CA and the superuser of a new cluster.
type credentials struct {
	ca        *keyPair
	password  string
	bootstrap []byte // the content of admin.user
}

func newCredentials() (credentials, error) {
	ca, err := newCA()
	if err != nil {
		return credentials{}, err
	}

	password := rand.Text()
	user, err := users.NewBootstrap(Admin, password)
	if err != nil {
		return credentials{}, err
	}
	return credentials{ca, password, user.Format()}, nil
}

// files returns what the directory has besides the brokers' files: the CA, and the files with which
// the superuser logs in at these addresses.
func (c credentials) files(d Dir, brokers []string) (tree, error) {
	admin := clientSpec{name: Admin, brokers: brokers, ca: c.ca, password: c.password}
	adminFiles, err := admin.files(d.path(Admin))
	if err != nil {
		return nil, err
	}

	all := tree{
		".gitignore": {public, []byte("# Keys and passwords belong in no repository.\n*\n")},
		caFile:       {public, c.ca.certificatePEM},
		caKeyFile:    {secret, c.ca.keyPEM},
	}
	all.add(Admin, adminFiles)
	return all, nil
}
