package localcluster

import (
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/server/security"
)

// SecurityDir is where a secure cluster has what "millrace security init" writes.
func (c *Cluster) SecurityDir() security.Dir { return securityDir(c.config.Dir) }

func securityDir(dir string) security.Dir { return security.Dir(filepath.Join(dir, "security")) }

// IsSecure reports whether a directory is that of a secure cluster.
func IsSecure(dir string) bool {
	_, err := os.Stat(securityDir(dir).CAFile())
	return err == nil
}

// prepareSecurity writes the files of a secure cluster, unless an earlier run has, and reads the
// login. The flags of each node override the addresses in its file.
func (c *Cluster) prepareSecurity() (err error) {
	if !IsSecure(c.config.Dir) {
		var brokers []security.Broker
		for i, address := range c.Addrs() {
			b := security.Broker{ID: int32(i + 1), KafkaAddr: address}
			if c.config.Hosts != nil {
				b.Hosts = c.config.Hosts[i : i+1]
			}
			brokers = append(brokers, b)
		}
		if err := c.SecurityDir().Init(brokers...); err != nil {
			return fmt.Errorf("secure the cluster: %w", err)
		}
	}
	c.tls, c.password, err = c.SecurityDir().AdminLogin()
	return err
}

// Secure reports whether clients need TLS and a login.
func (c *Cluster) Secure() bool { return c.config.Secure }

// TLS is the configuration of a client of the Kafka and HTTP ports, or nil if they are plaintext.
func (c *Cluster) TLS() *tls.Config { return c.tls.Clone() }

// Password is that of the superuser security.Admin in a secure cluster.
func (c *Cluster) Password() string { return c.password }

// ClientOptions log a client of the SDK in as the superuser. A plaintext cluster has none.
func (c *Cluster) ClientOptions() []client.Option {
	if !c.Secure() {
		return nil
	}
	return []client.Option{client.WithTLS(c.tls), client.WithSCRAM(security.Admin, c.password)}
}

// CommandArgs log a millrace command in as the superuser. A plaintext cluster has none.
func (c *Cluster) CommandArgs() []string {
	if !c.Secure() {
		return nil
	}
	return []string{"--config", c.SecurityDir().AdminFiles().CLI}
}
