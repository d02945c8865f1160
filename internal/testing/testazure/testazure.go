// Package testazure runs Azurite, Microsoft's emulator of Blob Storage, for a test. It installs it with npm.
package testazure

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/kafkajars"
	"github.com/millrace/millrace/internal/testing/localcluster"
)

// version is the release of Azurite.
const version = "3.38.0"

// Every server has this account and this container.
const (
	Account   = "acme"
	Container = "lake"
	Key       = "cmlnaHQ=" // rawKey in Base64

	rawKey = "right"
)

// Server is a running Azurite.
type Server struct {
	// Address is the host and port at which it speaks plain HTTP.
	Address string
}

// Start returns a server that has the container. It ends with the test.
func Start(t testing.TB) *Server {
	t.Helper()
	program := install(t)

	dir := t.TempDir()
	log, err := os.Create(filepath.Join(dir, "log"))
	must(t, err)
	defer log.Close()

	ports, err := localcluster.FreePorts(1)
	must(t, err)
	defer runtime.KeepAlive(ports) // reserves them until the server listens
	port := fmt.Sprint(ports[0].HTTP)

	// The readers of tables ask for later versions of the API than Azurite knows.
	node := exec.CommandContext(t.Context(), "node", program, "--blobHost", "127.0.0.1", "--blobPort", port,
		"--disableTelemetry", "--inMemoryPersistence", "--silent", "--skipApiVersionCheck")
	node.Dir = dir
	node.Env = []string{"HOME=" + dir, "AZURITE_ACCOUNTS=" + Account + ":" + Key}
	node.Stderr = log
	node.SysProcAttr = kafkajars.ChildAttributes()
	must(t, node.Start())
	t.Cleanup(func() { _ = node.Wait() }) // it has been killed

	s := &Server{Address: "127.0.0.1:" + port}
	if err := s.awaitContainer(); err != nil {
		logged, _ := os.ReadFile(log.Name())
		t.Fatalf("Azurite creates no container: %v\n%s", err, logged)
	}
	return s
}

// URL returns the location of a store in the container.
func (s *Server) URL(prefix string) string {
	return fmt.Sprintf("azure://%s/%s/%s?endpoint=http://%s", Account, Container, prefix, s.Address)
}

// ConnectionString returns what sends all requests of Microsoft's libraries to the server.
func (s *Server) ConnectionString() string {
	const form = "DefaultEndpointsProtocol=http;AccountName=%[1]s;AccountKey=%[2]s;BlobEndpoint=http://%[3]s/%[1]s;DfsEndpoint=http://%[3]s/%[1]s"
	return fmt.Sprintf(form, Account, Key, s.Address)
}

// SetTier moves a blob to an access tier, as a lifecycle rule would.
func (s *Server) SetTier(t testing.TB, name, tier string) {
	t.Helper()
	must(t, s.put("/"+name+"?comp=tier", http.Header{"X-Ms-Access-Tier": {tier}}))
}

// SAS returns a token for the account's blobs with some permissions, such as "rwdl".
func SAS(permissions string) string {
	token := url.Values{"sp": {permissions}, "ss": {"b"}, "srt": {"co"}, "se": {"2999-01-01T00:00:00Z"}, "sv": {"2021-12-02"}}

	mac := hmac.New(sha256.New, []byte(rawKey))
	fmt.Fprintln(mac, Account)
	for field := range strings.FieldsSeq("sp ss srt st se sip spr sv ses") {
		fmt.Fprintln(mac, token.Get(field))
	}

	token.Set("sig", base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	return token.Encode()
}

// put sends a request without a body. target follows the container's URL, and has a query.
func (s *Server) put(target string, header http.Header) error {
	request, err := http.NewRequest(http.MethodPut, fmt.Sprintf("http://%s/%s/%s%s&%s", s.Address, Account, Container, target, SAS("wc")), nil)
	if err != nil {
		return err
	}
	maps.Copy(request.Header, header)

	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	if response.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("PUT %s: %s", target, response.Status)
	}
	return nil
}

// awaitContainer creates the container as soon as the server listens.
func (s *Server) awaitContainer() error {
	deadline := time.Now().Add(time.Minute)
	tick := time.Tick(100 * time.Millisecond)
	for {
		err := s.put("?restype=container", nil)
		if err == nil || time.Now().After(deadline) {
			return err
		}
		<-tick
	}
}

// install returns the path of the blob service's script.
func install(t testing.TB) string {
	cache, err := os.UserCacheDir()
	must(t, err)
	prefix := filepath.Join(cache, "millrace", "azurite-"+version)
	program := filepath.Join(prefix, "node_modules", "azurite", "dist", "src", "blob", "main.js")
	if _, err := os.Stat(program); err == nil {
		return program
	}

	partial := fmt.Sprintf("%s.partial-%d", prefix, os.Getpid())
	defer os.RemoveAll(partial)
	npm := exec.Command("npm", "install", "--prefix", partial, "--prefer-offline", "--ignore-scripts", "--no-audit", "--no-fund", "azurite@"+version)
	out, err := npm.CombinedOutput()
	if err != nil {
		t.Fatalf("install Azurite, which needs Node.js and npm: %v\n%s", err, out)
	}

	_ = os.Rename(partial, prefix) // another test binary may have been faster
	_, err = os.Stat(program)
	must(t, err)
	return program
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
