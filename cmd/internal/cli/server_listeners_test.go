package cli

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

func TestPathsInAConfigFileAreRelativeToIt(t *testing.T) {
	for _, row := range []struct{ file, flag, want string }{
		{"certs-dir: certs", "certs-dir", "DIR/certs"},
		{"certs-dir: /etc/certs", "certs-dir", "/etc/certs"},
		{"certs-dir: ''", "certs-dir", ""},
		{"bootstrap-user-file: ./admin", "bootstrap-user-file", "DIR/admin"},
		{"data-dir: data", "data-dir", "data"},
		{"broker-config: {listener.name.a.ssl.keystore.location: a.pem, log.dirs: d}", "broker-config", "listener.name.a.ssl.keystore.location=DIR/a.pem log.dirs=d"},
		{"broker-config: 'log.dirs=d,ssl.truststore.location=ca.crt'", "broker-config", "log.dirs=d ssl.truststore.location=DIR/ca.crt"},
	} {
		got := flagFrom(t, row.file, "server", row.flag)
		before, after, relative := strings.Cut(row.want, "DIR")
		if !relative && got != row.want || relative && !(strings.HasPrefix(got, before+filepath.Dir(t.TempDir())) && strings.HasSuffix(got, after)) {
			t.Errorf("%s: %s, want %s", row.file, got, row.want)
		}
	}
}

// The image's address gives way to listeners, and any other contradicts them. No broker starts: the
// listeners have a further mistake.
func TestListenersReplaceTheAddressOfTheImage(t *testing.T) {
	for address, want := range map[string]string{"0.0.0.0:9092": "names C", "127.0.0.1:1": "--kafka-addr is set by MILLRACE_KAFKA_ADDR"} {
		o := runIn(t, t.Context(), []string{"MILLRACE_KAFKA_ADDR=" + address, "KAFKA_LISTENERS=x"}, "", "server", "--data-dir", t.TempDir(),
			"-c", "listeners=A://127.0.0.1:0,B://127.0.0.1:0", "-c", "advertised.listeners=C://h:1")
		wantOutcome(t, o, app.ExitUsage, want, "KAFKA_ are not read")
	}
}

func TestComposeFileWithTwoListeners(t *testing.T) {
	var file struct {
		Services map[string]struct {
			Command string
			Ports   []string
		}
	}
	generateJSON(t, &file, "compose", "--clients-in=both")
	const want = "{server --node-id 2 --rpc-advertise m2:33145 -c listeners=IN://:9092,OUT://:19092 " +
		"-c advertised.listeners=IN://m2:9092,OUT://127.0.0.1:10092 [127.0.0.1:10092:19092]}"
	if got := fmt.Sprint(file.Services["m2"]); got != want {
		t.Errorf("m2 is %s", got)
	}
}
