package security

import (
	"bytes"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"sync"

	"go.yaml.in/yaml/v3"

	"github.com/millrace/millrace/server/internal/auth/certs"
)

const (
	secretsFile = "secrets.yaml"
	// tlsSecretType is the type of the Secret that has the brokers' certificate.
	tlsSecretType = "kubernetes.io/tls"
)

// Release is a release of the Helm chart. Its brokers share one certificate.
type Release struct {
	// Name is that of the release, and so of its Service.
	Name string
	// Namespace is where it is installed.
	Namespace string
	// ExtraHosts go into the certificate, such as the Service's name in another cluster domain than
	// cluster.local.
	ExtraHosts []string
}

var (
	// releaseName leaves room for the 11 characters that Kubernetes adds to a StatefulSet's name.
	releaseName   = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[a-z]([a-z0-9-]{0,50}[a-z0-9])?$`) })
	namespaceName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`) })
)

// Check returns an error for a name, namespace or host that cannot be used.
func (r Release) Check() error {
	if !releaseName().MatchString(r.Name) {
		return fmt.Errorf("release %.80q: want at most 52 lower-case letters, digits and -, with a letter first and no - last", r.Name)
	}
	if !namespaceName().MatchString(r.Namespace) {
		return fmt.Errorf("namespace %.80q: want at most 63 lower-case letters, digits and -, with no - at the ends", r.Namespace)
	}

	_, err := parseHosts(r.ExtraHosts)
	return err
}

// Address is where clients in Kubernetes bootstrap from.
func (r Release) Address() string { return address(r.service(), defaultPort) }

func (r Release) service() string { return r.Name + "." + r.Namespace + ".svc" }

// hosts returns the names of the pods, and each way in which a client may spell that of the Service.
func (r Release) hosts() []string {
	full := r.service() + ".cluster.local"
	return []string{r.service(), "*." + r.service(), r.Name, r.Name + "." + r.Namespace, full, "*." + full}
}

// SecretsFile is the manifest that [Dir.InitKubernetes] writes, for "kubectl apply -f".
func (d Dir) SecretsFile() string { return d.path(secretsFile) }

// ForKubernetes reports whether the directory has a [Dir.SecretsFile] in place of brokers.
func (d Dir) ForKubernetes() bool {
	_, err := os.Stat(d.SecretsFile())
	return err == nil
}

// InitKubernetes is like [Dir.Init] for a release of the Helm chart. In place of the brokers'
// directories it writes the Secrets NAME-tls and NAME-admin into [Dir.SecretsFile].
func (d Dir) InitKubernetes(r Release) error {
	if d == "" {
		return errNoDirectory
	}
	if err := r.Check(); err != nil {
		return err
	}
	extraHosts, err := parseHosts(r.ExtraHosts)
	if err != nil {
		return err
	}

	cluster, err := newCredentials()
	if err != nil {
		return err
	}
	shared, err := issue(cluster.ca, leafYears, sharedBrokerTemplate(slices.Concat(r.hosts(), extraHosts)))
	if err != nil {
		return err
	}

	adminData := map[string][]byte{bootstrapFile: cluster.bootstrap, "password": []byte(cluster.password)}
	manifest, err := encodeSecrets([]kubernetesSecret{
		newSecret(r.Name+"-tls", r.Namespace, tlsSecretType, tlsData(cluster.ca, shared)),
		newSecret(r.Name+"-admin", r.Namespace, "Opaque", adminData),
	})
	if err != nil {
		return err
	}

	all, err := cluster.files(d, []string{r.Address()})
	if err != nil {
		return err
	}
	all[secretsFile] = file{secret, manifest}
	return all.create(string(d))
}

// renewKubernetes replaces the key and the certificate in the Secrets, and keeps all else in them.
func (d Dir) renewKubernetes(ca *keyPair, extraHosts []string) (Certificate, error) {
	manifest, err := os.ReadFile(d.SecretsFile())
	if err != nil {
		return Certificate{}, err
	}
	secrets, err := decodeSecrets(manifest)
	if err != nil {
		return Certificate{}, fmt.Errorf("%s: %w", d.SecretsFile(), err)
	}
	tlsSecret, old, err := findCertificate(secrets)
	if err != nil {
		return Certificate{}, fmt.Errorf("%s: %w; if you have encrypted the file, decrypt it first", d.SecretsFile(), err)
	}

	shared, err := issue(ca, leafYears, sharedBrokerTemplate(slices.Concat(certs.Hosts(old), extraHosts)))
	if err != nil {
		return Certificate{}, err
	}
	tlsSecret.set(tlsData(ca, shared))
	manifest, err = encodeSecrets(secrets)
	if err != nil {
		return Certificate{}, err
	}

	renewed := describe(shared.certificate, d.SecretsFile())
	renewed.Replaces = certs.Serial(old)
	all := tree{secretsFile: {secret, manifest}}
	all.keepReplaced("brokers", old)
	return renewed, all.replace(string(d))
}

// tlsData is the content of the Secret with the certificate, under the keys that cert-manager uses.
func tlsData(ca, shared *keyPair) map[string][]byte {
	return map[string][]byte{"tls.crt": shared.certificatePEM, "tls.key": shared.keyPEM, caFile: ca.certificatePEM}
}

// kubernetesSecret is a document of secrets.yaml. Metadata and Other keep what an operator has added.
type kubernetesSecret struct {
	APIVersion string            `yaml:"apiVersion"`
	Kind       string            `yaml:"kind"`
	Metadata   map[string]any    `yaml:"metadata"`
	Type       string            `yaml:"type,omitempty"`
	Data       map[string]string `yaml:"data,omitempty"`
	Other      map[string]any    `yaml:",inline"`
}

func newSecret(name, namespace, secretType string, data map[string][]byte) kubernetesSecret {
	s := kubernetesSecret{
		APIVersion: "v1",
		Kind:       "Secret",
		Metadata:   map[string]any{"name": name, "namespace": namespace},
		Type:       secretType,
		Data:       map[string]string{},
	}
	s.set(data)
	return s
}

// set adds or replaces keys of the Secret.
func (s *kubernetesSecret) set(data map[string][]byte) {
	for key, content := range data {
		s.Data[key] = base64.StdEncoding.EncodeToString(content)
	}
}

// findCertificate returns the Secret that has the brokers' certificate, and that certificate. The
// operator may have added Secrets with others.
func findCertificate(secrets []kubernetesSecret) (*kubernetesSecret, *x509.Certificate, error) {
	for i, s := range secrets {
		certificate := s.certificate()
		if certificate != nil && describe(certificate, "").Kind == KindBroker {
			return &secrets[i], certificate, nil
		}
	}
	return nil, nil, errors.New("no Secret has the brokers' certificate as tls.crt")
}

// certificate returns the first certificate in the key tls.crt, or nil if none can be read there.
func (s *kubernetesSecret) certificate() *x509.Certificate {
	text, err := base64.StdEncoding.DecodeString(s.Data["tls.crt"])
	if err != nil {
		return nil
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return nil
	}

	certificate, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil
	}
	return certificate
}

func encodeSecrets(secrets []kubernetesSecret) ([]byte, error) {
	var manifest bytes.Buffer
	manifest.WriteString("# For: kubectl apply -f " + secretsFile + "\n")
	manifest.WriteString("# It has the brokers' key and the superuser's password: keep it out of repositories.\n")

	encoder := yaml.NewEncoder(&manifest)
	encoder.SetIndent(2)
	for _, s := range secrets {
		if err := encoder.Encode(s); err != nil {
			return nil, err
		}
	}
	err := encoder.Close()
	return manifest.Bytes(), err
}

func decodeSecrets(manifest []byte) ([]kubernetesSecret, error) {
	var secrets []kubernetesSecret
	decoder := yaml.NewDecoder(bytes.NewReader(manifest))
	for {
		var s *kubernetesSecret
		err := decoder.Decode(&s)
		if errors.Is(err, io.EOF) {
			return secrets, nil
		}
		if err != nil {
			return nil, err
		}

		// A "---" at the end of the file begins an empty document.
		if s != nil {
			secrets = append(secrets, *s)
		}
	}
}
