//go:build external && unix

package certs_test

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/server/internal/auth/certs"
)

// TestExternalOpenSSL runs the manual's recipe, and the commands that errors advise.
func TestExternalOpenSSL(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/security/tls.md")
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	sh := func(script string) {
		t.Helper()
		if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
			t.Fatalf("%s (needs OpenSSL 3): %v\n%s", script, err, out)
		}
	}
	sh(string(regexp.MustCompile("mkdir certs[^`]*").Find(page)))
	sh("openssl verify -x509_strict -CAfile certs/ca.crt certs/node.crt alice.crt")

	const old = "an old file"
	key, newKey := certs.Files{Certificate: "alice.crt", Key: old}, certs.Files{Certificate: "alice.crt", Key: "new.key"}
	for command, files := range map[string][2]certs.Files{
		"pkcs12 -export -legacy -in alice.crt -inkey alice.key":   {{Certificate: old}, {Certificate: "new.pem"}},
		"pkcs8 -topk8 -v1 PBE-MD5-DES -in alice.key":              {key, newKey},
		"pkcs8 -topk8 -v1 PBE-MD5-DES -in alice.key -outform DER": {key, newKey},
		"ec -des -in alice.key":                                   {key, newKey},
	} {
		sh("rm -f new.*; openssl " + command + " -provider default -provider legacy -passout pass:secret -out '" + old + "'")
		_, err := certs.Load(files[0])
		sh(strings.Split(fmt.Sprint(err, "`"), "`")[1] + " -passin pass:secret")
		if _, err := certs.Load(files[1]); err != nil {
			t.Errorf("%s: %v", command, err)
		}
	}
}
