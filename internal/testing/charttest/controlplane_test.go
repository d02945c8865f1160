//go:build chart && linux

package charttest

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const apiURL = "https://127.0.0.1:6443"

// startControlPlane starts etcd, the API server and the controllers that the chart relies on.
func startControlPlane() (*apiClient, error) {
	token := rand.Text()
	if err := writeCredentials(token); err != nil {
		return nil, err
	}

	err := startServer("etcd", `--data-dir=etcd --listen-client-urls=http://127.0.0.1:2379
		--advertise-client-urls=http://127.0.0.1:2379 --listen-peer-urls=http://127.0.0.1:2380`)
	if err != nil {
		return nil, err
	}

	err = startServer("kube-apiserver", `--etcd-servers=http://127.0.0.1:2379 --cert-dir=certs
		--bind-address=127.0.0.1 --advertise-address=`+nodeAddress+` --service-cluster-ip-range=10.78.0.0/24
		--token-auth-file=tokens.csv --authorization-mode=RBAC --service-account-issuer=`+apiURL+`
		--service-account-key-file=accounts.key --service-account-signing-key-file=accounts.key`)
	if err != nil {
		return nil, err
	}

	var api *apiClient
	err = retry(3*time.Minute, func() (err error) {
		api, err = connect(token)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("%w\n%s", err, tail(filepath.Join(work, "kube-apiserver.log")))
	}

	err = startServer("kube-controller-manager", `--kubeconfig=kubeconfig --leader-elect=false --secure-port=0
		--root-ca-file=certs/apiserver.crt --controllers=`+strings.Join(controllers, ","))
	if err != nil {
		return nil, err
	}
	return api, api.send("POST", "/api/v1/nodes", object{"metadata": object{"name": nodeName}})
}

var controllers = []string{
	"statefulset", "deployment", "replicaset", "job", "endpointslice", "disruption",
	"garbagecollector", "serviceaccount", "root-ca-cert-publisher", "pvc-protection",
}

// writeCredentials writes the administrator's token, its kubeconfig, and the key of service accounts.
func writeCredentials(token string) error {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return err
	}

	for name, content := range map[string]string{
		"accounts.key": string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})),
		"tokens.csv":   token + ",admin,admin,system:masters\n",
		"kubeconfig": `apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: admin}}]
clusters: [{name: test, cluster: {server: "` + apiURL + `", tls-server-name: kubernetes, certificate-authority: certs/apiserver.crt}}]
users: [{name: admin, user: {token: ` + token + `}}]
`,
	} {
		if err := os.WriteFile(filepath.Join(work, name), []byte(content), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// startServer starts a program in the work directory. It runs until the test's process ends.
func startServer(name, flags string) error {
	log, err := os.Create(filepath.Join(work, name+".log"))
	if err != nil {
		return err
	}
	defer log.Close()

	server := tool(tools, name, strings.Fields(flags)...)
	server.Dir = work
	server.Stderr = log
	return server.Start()
}

// apiClient calls the API server as its administrator.
type apiClient struct {
	http  *http.Client
	token string
}

// connect returns a client once the API server has written its certificate and is ready.
func connect(token string) (*apiClient, error) {
	certificate, err := os.ReadFile(filepath.Join(work, "certs", "apiserver.crt"))
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(certificate)

	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: "kubernetes"}}
	api := &apiClient{&http.Client{Transport: transport, Timeout: time.Minute}, token}
	_, err = api.call("GET", "/readyz", nil)
	return api, err
}

func (c *apiClient) get(path string, into any) error {
	body, err := c.call("GET", path, nil)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, into)
}

func (c *apiClient) send(method, path string, content object) error {
	body, err := json.Marshal(content)
	if err != nil {
		return err
	}
	_, err = c.call(method, path, body)
	return err
}

func (c *apiClient) call(method, path string, body []byte) ([]byte, error) {
	request, err := http.NewRequest(method, apiURL+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+c.token)
	request.Header.Set("Content-Type", "application/json")
	if method == "PATCH" {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}

	response, err := c.http.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	text, err := io.ReadAll(response.Body)
	if response.StatusCode >= 300 {
		return nil, fmt.Errorf("%s %s: %s: %s", method, path, response.Status, text)
	}
	return text, err
}

// retry calls try until it succeeds, and returns its last error if the time is up first.
func retry(limit time.Duration, try func() error) error {
	deadline := time.Now().Add(limit)
	for {
		err := try()
		if err == nil || time.Now().After(deadline) {
			return err
		}
		time.Sleep(pollInterval)
	}
}

// tail returns the end of a log.
func tail(path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	return string(text[max(0, len(text)-3000):])
}
