package security

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func initKubernetes(t *testing.T) Dir {
	t.Helper()
	dir := Dir(filepath.Join(t.TempDir(), "secure"))
	check(t, dir.InitKubernetes(Release{Name: "log", Namespace: "123", ExtraHosts: []string{"log.123.svc.example.org"}}))
	return dir
}

// readSecrets returns the Secret with the certificate, and that of the superuser.
func readSecrets(t *testing.T, dir Dir) (tlsSecret, admin kubernetesSecret) {
	t.Helper()
	manifest, err := os.ReadFile(dir.SecretsFile())
	check(t, err)
	secrets, err := decodeSecrets(manifest)
	check(t, err)
	if len(secrets) != 2 {
		t.Fatalf("%d Secrets, want 2", len(secrets))
	}
	return secrets[0], secrets[1]
}

func decodedKey(t *testing.T, s kubernetesSecret, key string) []byte {
	t.Helper()
	content, err := base64.StdEncoding.DecodeString(s.Data[key])
	check(t, err)
	return content
}

// wantBrokerCertificate demands that the Secret's key pair serves any broker under these names.
func wantBrokerCertificate(t *testing.T, s kubernetesSecret, hosts ...string) {
	t.Helper()
	pair, err := tls.X509KeyPair(decodedKey(t, s, "tls.crt"), decodedKey(t, s, "tls.key"))
	check(t, err)
	same(t, pair.Leaf.URIs[0].String(), "millrace://broker")

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(decodedKey(t, s, "ca.crt"))
	for _, host := range hosts {
		_, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: host})
		check(t, err)
	}
}

func TestKubernetesSecrets(t *testing.T) {
	dir := initKubernetes(t)
	tlsSecret, admin := readSecrets(t, dir)
	same(t, tlsSecret.Metadata, map[string]any{"name": "log-tls", "namespace": "123"})
	same(t, admin.Metadata, map[string]any{"name": "log-admin", "namespace": "123"})
	wantBrokerCertificate(t, tlsSecret,
		"log.123.svc", "log-17.log.123.svc", "log", "log.123.svc.cluster.local", "log.123.svc.example.org", "localhost")

	_, password, err := dir.AdminLogin()
	check(t, err)
	same(t, string(decodedKey(t, admin, "password")), password)
	if bytes.Contains(decodedKey(t, admin, "admin.user"), []byte(password)) {
		t.Error("admin.user has the password")
	}

	info, err := os.Stat(dir.SecretsFile())
	check(t, err)
	same(t, info.Mode().Perm(), secret)
}

func TestKubernetesRenewalKeepsAllElse(t *testing.T) {
	dir := initKubernetes(t)
	manifest := contents(t, string(dir))[secretsFile]
	manifest = strings.ReplaceAll(manifest, "metadata:\n", "immutable: false\nmetadata:\n  labels: {team: data}\n") + "---\n"
	check(t, os.WriteFile(dir.SecretsFile(), []byte(manifest), secret))
	oldTLS, oldAdmin := readSecrets(t, dir)

	renewed, err := dir.Renew([]string{"kafka.example.com"})
	check(t, err)

	newTLS, newAdmin := readSecrets(t, dir)
	wantBrokerCertificate(t, newTLS, "log-0.log.123.svc", "log.123.svc.example.org", "kafka.example.com")
	if newTLS.Data["tls.key"] == oldTLS.Data["tls.key"] {
		t.Error("the key is the old one")
	}
	same(t, newTLS.Data["ca.crt"], oldTLS.Data["ca.crt"])
	same(t, newTLS.Metadata, oldTLS.Metadata)
	same(t, newAdmin, oldAdmin)

	replaced := contents(t, string(dir))["ca/replaced/brokers-"+renewed[0].Replaces+".crt"]
	same(t, replaced, string(decodedKey(t, oldTLS, "tls.crt")))
}

func TestKubernetesRenewalPassesOverOtherCertificates(t *testing.T) {
	dir := initKubernetes(t)
	oldTLS, admin := readSecrets(t, dir)
	ingress := newSecret("ingress", "123", tlsSecretType, map[string][]byte{"tls.crt": decodedKey(t, oldTLS, "ca.crt")})
	manifest, err := encodeSecrets([]kubernetesSecret{ingress, oldTLS, admin})
	check(t, err)
	check(t, os.WriteFile(dir.SecretsFile(), manifest, secret))

	_, err = dir.Renew([]string{"kafka.example.com"})
	check(t, err)

	secrets, err := decodeSecrets([]byte(contents(t, string(dir))[secretsFile]))
	check(t, err)
	same(t, secrets[0].Data, ingress.Data)
	wantBrokerCertificate(t, secrets[1], "kafka.example.com")
}

func TestKubernetesRenewalLeavesABadFile(t *testing.T) {
	dir := initKubernetes(t)
	for manifest, want := range map[string]string{
		"":                        "no Secret has",
		"a: [":                    "yaml",
		"type: kubernetes.io/tls": "no Secret has",
		"type: kubernetes.io/tls\ndata: {tls.crt: 'ENC[x]'}": "decrypt it first",
	} {
		check(t, os.WriteFile(dir.SecretsFile(), []byte(manifest), secret))
		_, err := dir.Renew(nil)
		wantError(t, err, want)
		same(t, contents(t, string(dir))[secretsFile], manifest)
	}
}
