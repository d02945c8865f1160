//go:build external

package webhook

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
	"github.com/millrace/millrace/internal/testing/docpage"
	"github.com/millrace/millrace/internal/testing/localcluster"
)

const pythonLibrary = "standardwebhooks==1.4.2"

// startManualReceiver runs the receiver of the manual's page, which knows only secretA.
func startManualReceiver(t *testing.T) (url string, printed *syncBuffer) {
	dir := t.TempDir()
	must(t, os.WriteFile(dir+"/secret", []byte(secretA), 0o600))

	out, err := exec.Command("python3", "-m", "pip", "install", "--quiet", "--target", dir, pythonLibrary).CombinedOutput()
	if err != nil {
		t.Fatalf("install %s, which needs Python 3.14 and pip: %v\n%s", pythonLibrary, err, out)
	}

	page, err := os.ReadFile("../../../../docs/webhooks.md")
	must(t, err)
	var program string
	for _, block := range docpage.Parse("docs/webhooks.md", page).Blocks {
		if block.Language == "python" {
			program = block.Text
		}
	}

	ports, err := localcluster.FreePorts(1)
	must(t, err)
	port := fmt.Sprint(ports[0].HTTP)

	printed = new(syncBuffer)
	receiver := exec.CommandContext(t.Context(), "python3", "-X", "utf8", "-c", strings.ReplaceAll(program, "8000", port))
	receiver.Dir = dir
	receiver.Stdout = printed
	must(t, receiver.Start())
	t.Cleanup(func() { receiver.Wait() })

	return "http://127.0.0.1:" + port + "/" + private, printed
}

func TestExternalPythonVerifiesSignatures(t *testing.T) {
	r := newRig(t, 1)
	url, printed := startManualReceiver(t)
	r.url = url

	expected := map[string]*client.Record{
		`'key': 'k7', 'data': {'n': 1}}`:                {Key: []byte("k7"), Value: []byte("{ \"n\":\r\n1 }")},
		`'key': 'ключ<', 'data': 'é😀'}`:                 {Key: []byte("ключ<"), Value: []byte(`"é😀"`)},
		`'key_base64': '/w==', 'data_base64': 'Iv8i'}`:  {Key: []byte("\xff"), Value: []byte("\"\xff\"")},
		`'key': 'gone', 'data': None}`:                  {Key: []byte("gone")},
		`'key': None, 'data': 12345678901234567890123}`: {Value: []byte("12345678901234567890123")},
	}
	for _, record := range expected {
		record.Topic = r.topic
		r.SendRecords(record)
	}

	r.write("secret", secretB)
	c := r.start()
	c.await(connectorstatus.Retrying, "status 401")
	if printed.String() != "" {
		t.Fatalf("with the wrong secret it has taken %s", printed)
	}

	r.write("secret", secretB+" "+secretA)
	for event := range expected {
		waitUntil(t, event, func() bool { return strings.Contains(printed.String(), event) })
	}
}
