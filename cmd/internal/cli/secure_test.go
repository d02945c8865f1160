package cli

import (
	"archive/zip"
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
	"github.com/millrace/millrace/cmd/internal/credentials"
	"github.com/millrace/millrace/internal/testing/testbroker"
	"github.com/millrace/millrace/server"
)

// marked is in every password of these tests, and must be in no output (S17).
const marked = "s3cret-mark"

// secureBroker has enforced ACLs, the superuser admin, and a listener of each protocol.
type secureBroker struct {
	*server.Broker
	dir string
	log lockedWriter // of a *bytes.Buffer
}

func startSecureBroker(t *testing.T) *secureBroker {
	s := &secureBroker{dir: t.TempDir(), log: lockedWriter{w: new(bytes.Buffer)}}
	year := time.Now().AddDate(1, 0, 0)
	ca := s.issue(t, "ca", nil, year)
	s.issue(t, "node", ca, year)
	s.issue(t, "app", ca, year)
	s.issue(t, "expired", ca, time.Now().Add(-time.Hour))
	s.issue(t, "foreign", s.issue(t, "other-ca", nil, year), year)
	s.write(t, "bootstrap", "user=admin\npassword=admin-"+marked+"\n")
	s.write(t, "admin.password", "admin-"+marked+"\n")
	s.Broker = testbroker.Start(t, map[string]string{
		"listeners":                                   "MAIN://127.0.0.1:0,CERT://127.0.0.1:0,CLEAR://127.0.0.1:0,OPEN://127.0.0.1:0",
		"listener.security.protocol.map":              "MAIN:SASL_SSL,CERT:SSL,CLEAR:SASL_PLAINTEXT,OPEN:PLAINTEXT",
		"listener.name.cert.ssl.client.auth":          "required",
		"listener.name.clear.sasl.enabled.mechanisms": "SCRAM-SHA-512",
		"connection.failed.authentication.delay.ms":   "0",
		"group.initial.rebalance.delay.ms":            "0",
		"offsets.topic.num.partitions":                "1",
		"transaction.state.log.num.partitions":        "1",
	}, testbroker.WithHTTP, func(c *server.Config) {
		c.DataDir, c.CertsDir, c.BootstrapUserFile = s.path("data"), s.dir, s.path("bootstrap")
		c.Logger = slog.New(slog.NewTextHandler(&s.log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	})
	s.write(t, "admin.yaml", "brokers: ["+s.ListenerAddr("MAIN")+"]\ntls-ca: ca.crt\nuser: admin\npassword-file: admin.password\n")
	return s
}

func (s *secureBroker) path(name string) string { return filepath.Join(s.dir, name) }

func (s *secureBroker) write(t *testing.T, name, content string) {
	t.Helper()
	if err := os.WriteFile(s.path(name), []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

// issue writes NAME.crt and NAME.key for 127.0.0.1. Without an issuer it makes a CA.
func (s *secureBroker) issue(t *testing.T, name string, issuer *tls.Certificate, until time.Time) *tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	own := &tls.Certificate{PrivateKey: key, Leaf: &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, NotBefore: time.Now().AddDate(0, 0, -1), NotAfter: until,
		IsCA: issuer == nil, BasicConstraintsValid: true,
	}}
	if issuer == nil {
		issuer = own
	}
	der, err := x509.CreateCertificate(rand.Reader, own.Leaf, issuer.Leaf, key.Public(), issuer.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, _ := x509.MarshalPKCS8PrivateKey(key) // it knows P-256
	s.write(t, name+".crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	s.write(t, name+".key", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})))
	return own
}

var secureChanging = regexp.MustCompile(`\b[A-Z2-7]{26}\b|\d{4}-\d\d-\d\dT[\d:.]+Z|\(serial [0-9a-f]+\)`)

// tell runs the lines of a story, and returns them with what they printed. A line is a command
// line, after any variables, "<TEXT" for standard input and "?TEXT" for what is typed at prompts.
// DIR and the names of listeners stand for their values.
func (s *secureBroker) tell(t *testing.T, story string) string {
	t.Helper()
	there, back := []string{"DIR", s.dir, "MARK", marked}, []string{s.dir, "DIR"}
	for _, name := range []string{"MAIN", "CERT", "CLEAR", "OPEN"} {
		there, back = append(there, "@"+name, s.ListenerAddr(name)), append(back, s.ListenerAddr(name), "@"+name)
	}
	for name, address := range map[string]string{"@RPC": s.Info().RPC, "@HTTP": s.Info().HTTP} {
		there, back = append(there, name, address), append(back, address, name)
	}
	_, port, _ := net.SplitHostPort(s.ListenerAddr("MAIN"))
	there, back = append(there, "@PORT", port), append(back, ":"+port, ":@PORT")
	var page strings.Builder
	for line := range strings.Lines(strings.TrimSpace(story) + "\n") {
		var out bytes.Buffer
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		env := app.Environment{Context: ctx, In: strings.NewReader(""), Out: &out, Err: &lockedWriter{w: &out}, Now: time.Now,
			Environ: []string{"XDG_CONFIG_HOME=" + s.dir, "MILLRACE_TIMEOUT=50s"}}
		env.Out = env.Err
		args := strings.Fields(strings.NewReplacer(there...).Replace(line))
		for ; strings.ContainsAny(args[0], "=<?"); args = args[1:] {
			switch text := args[0][1:]; args[0][0] {
			case '<':
				env.In = strings.NewReader(text + "\n")
			case '?':
				typed := strings.Split(text, ",")
				env.ReadPassword = func(context.Context) (next string, _ error) { next, typed = typed[0], typed[1:]; return next, nil }
			default:
				env.Environ = append(env.Environ, args[0])
			}
		}
		code := Main(args, env)
		cancel()
		if strings.Contains(out.String(), marked) {
			t.Errorf("%s shows a password:\n%s", line, &out)
		}
		fmt.Fprintf(&page, "$ %s%s", strings.TrimLeft(line, "\t"), secureChanging.ReplaceAllString(strings.NewReplacer(back...).Replace(out.String()), "..."))
		if code != 0 {
			fmt.Fprintf(&page, "exit %d\n", code)
		}
	}
	return page.String()
}

type lockedWriter struct {
	mu sync.Mutex
	w  io.Writer
}

func (l *lockedWriter) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.w.Write(p)
}

// TestSecureCluster runs its parts in order, on one broker.
func TestSecureCluster(t *testing.T) {
	s := startSecureBroker(t)
	s.write(t, "store.jks", "\xfe\xed\xfe\xed\x00\x00\x00\x02")
	s.write(t, "windows.password", "\ufeffadmin-"+marked+"\r\n")
	s.write(t, "spaced.password", "admin-"+marked+" \r\n")
	s.write(t, "token", "Bearer a.b."+marked+"\n")
	s.write(t, "leaky.yaml", "brokers: a:1\npassword: "+marked+"\n")
	s.write(t, "client.properties", "bootstrap.servers=a:1\nsasl.password="+marked+"\n")
	for _, part := range [][2]string{{"mistakes", mistakesStory}, {"profiles", profilesStory}, {"users", usersStory}, {"acls", aclsStory}} {
		golden(t, "secure-"+part[0]+".text", outcome{out: s.tell(t, part[1])})
	}
	t.Run("completion", s.testCompletion)
	t.Run("partial", s.testPartialViews)
	t.Run("bundle", s.testBundle)
	t.Run("SDK rejections", s.testRejections)
	t.Run("SDK denials", s.testDenials)
	t.Run("least rights", s.testLeastRightsCauseNoWarning)
	t.Run("asking for rights", s.testMayDescribe)
	t.Run("deleted user", s.testDeletedUser)
}

const mistakesStory = `
	topic list -b @MAIN
	topic list -b @MAIN --format json
	topic list -b @MAIN --tls
	topic list -b @MAIN --tls-ca DIR/other-ca.crt
	topic list -b localhost:@PORT --tls-ca DIR/ca.crt
	topic list -b @MAIN --tls-ca DIR/store.jks
	topic list -b @MAIN --tls-ca DIR/ca.crt
	topic list -b @MAIN --tls-ca DIR/ca.crt --user admin
	topic list -b @MAIN --tls-ca DIR/ca.crt --user admin:MARK
	topic list -b sasl_ssl://admin:MARK@broker:9092
	topic list -b @MAIN --tls-ca DIR/ca.crt --user admin --password=MARK
	topic list -b @MAIN --tls-ca DIR/ca.crt --password-file DIR/admin.password
	MILLRACE_PASSWORD=MARK topic list -b @MAIN --tls-ca DIR/ca.crt --user admin
	MILLRACE_PASSWORD=MARK topic list -b @MAIN --tls-ca DIR/ca.crt --user nobody --sasl-mechanism plain
	?admin-MARK topic list -b @MAIN --tls-ca DIR/ca.crt --user admin
	?admin-MARK __complete topic describe -b @MAIN --tls-ca DIR/ca.crt --user admin _
	topic list --config DIR/admin.yaml --password-file DIR/windows.password --sasl-mechanism plain
	topic list --config DIR/admin.yaml --password-file DIR/spaced.password
	topic list --config DIR/admin.yaml --password-file DIR/bootstrap
	topic list --config DIR/admin.yaml --password-file DIR/missing
	topic list --config DIR/admin.yaml --sasl-mechanism gssapi
	topic list --config DIR/admin.yaml --token-file DIR/token
	topic list --config DIR/admin.yaml -b @OPEN
	topic list --config DIR/admin.yaml -b @OPEN --tls=false
	topic list --config DIR/admin.yaml -b @CLEAR --tls=false
	topic list --config DIR/admin.yaml -b @CLEAR --tls=false --sasl-mechanism scram-sha-512
	topic list -b @CLEAR
	topic list -b @RPC
	topic list --config DIR/admin.yaml -b @RPC
	topic list -b @HTTP
	topic list --config DIR/admin.yaml -b @HTTP
	topic list -b @CERT --tls-ca DIR/ca.crt
	topic list -b @CERT --tls-ca DIR/ca.crt --tls-cert DIR/foreign.crt --tls-key DIR/foreign.key
	topic list -b @CERT --tls-ca DIR/ca.crt --tls-cert DIR/expired.crt --tls-key DIR/expired.key
	topic list -b @CERT --tls-ca DIR/ca.crt --tls-cert DIR/app.crt --tls-key DIR/node.key
	topic list -b ssl://@CERT --tls-ca DIR/ca.crt --tls-cert DIR/app.crt --tls-key DIR/app.key
	consume orders --command-config DIR/client.properties
	consume orders -Xsasl.password=MARK
	cluster health -b @MAIN --exit-when-healthy
	cluster health -b @MAIN --watch
	top -b @MAIN
	bench produce -b @MAIN
	server --tls-cert DIR/node.crt`

const profilesStory = `
	profile import prod DIR/leaky.yaml
	profile import prod DIR/client.properties
	profile import prod DIR/admin.yaml --use
	profile import prod DIR/admin.yaml
	profile show
	profile show --format json
	topic create orders
	topic create private
	MILLRACE_PASSWORD=MARK topic list
	MILLRACE_PASSWORD=MARK topic list -P prod
	topic list --user bob
	topic list -b @MAIN
	topic list -b @MAIN -P prod
	MILLRACE_PROFILE=prod topic list -b @OPEN
	profile create bob -b @MAIN --tls-key DIR/app.key
	profile create bob -b @MAIN --tls --tls-ca DIR/ca.crt --user bob --password-file DIR/bob.password
	profile set bob --unset user
	profile set bob --sasl-mechanism SCRAM-SHA-512 --unset tls
	profile show bob`

const usersStory = `
	user create alice
	user create alice
	user create alice -o DIR/bob.password
	user create bob -o DIR/bob.password --format json
	user create carol -o DIR/bob.password
	user create carol MARK
	user create carol --password MARK
	user create --user carol
	user create carol --password-file DIR/bob.password
	?MARK,other user create carol --prompt
	?MARK,MARK user create carol --prompt --superuser
	MILLRACE_PASSWORD=MARK user list --user carol
	user alter carol --superuser=false
	MILLRACE_PASSWORD=MARK user list --user carol
	user password alice
	user password alcie -y
	<alice-MARK user password alice --new-password-file -
	MILLRACE_PASSWORD=alice-MARK topic list --user alice
	user create dave -P bob
	user create Group:interns --member-of staff
	user alter Group:interns --member-of staff
	cluster quotas set --for user=Group:staff producer_byte_rate=1MB --dry-run
	user describe bob
	user delete admin -y
	user delete carol nobody -y
	user delete carol --dry-run
	user delete carol -y
	user list --format json`

const aclsStory = `
	<one produce orders -P bob
	<one produce orders -P bob --transactional-id tx
	consume orders -e -P bob
	topic create other -P bob
	topic trim orders --offset end -y -P bob
	group describe daily -P bob
	cluster drain 1 -P bob
	<one produce orders -b @OPEN
	acl add bob --operation describe --topic orders
	<one produce orders -P bob
	consume orders -e -P bob
	acl check bob --producer --topic orders
	acl add bob --producer --topic orders --transactional-id-prefix tx
	<one produce orders -P bob
	<two produce orders -P bob --transactional-id tx-1
	acl add User:bob --consumer --topic-prefix ord
	consume orders -e -P bob -g daily
	acl add bob --consumer --group daily --format json
	consume orders -e -P bob -g daily
	consume orders private -e -P bob
	acl add * --deny --operation write --topic orders --host 127.0.0.1
	<three produce orders -P bob
	acl add bob --operation write --topic orders
	acl check bob --producer --consumer --topic orders --group daily --host 127.0.0.1
	acl check bob --operation read --topic orders --format json
	acl suggest
	acl list
	acl list bob --topic orders
	user describe bob
	acl add bbo --operation all --group app* --dry-run
	acl add bbo --operation all --group app*
	acl add bob --producer --topic orders*
	acl add bob --producer --group daily
	acl add bob --operation write --group daily
	acl add bob --operation raed --topic orders
	acl add bob --operation read --topic orders --host 10.0.0.0/8
	acl add bob --producer
	acl add --user bob --producer --topic orders
	acl add --allow-principal User:bob
	acl add bob --operation all --cluster -P bob
	acl delete
	acl delete bbo
	acl delete bbo -y
	acl delete * --operation write --topic orders -y
	acl delete --deny --topic orders -y
	acl delete bob --producer --transactional-id-prefix tx --dry-run --format json`

// testCompletion logs in as the profile says. A busy machine may miss the second that this may take.
func (s *secureBroker) testCompletion(t *testing.T) {
	clitest.PollUntil(t, func() bool { return strings.Contains(s.tell(t, "__complete topic describe o"), "\norders\n:4\n") })
}

// testPartialViews runs the commands that ask several APIs as bob, who may use one topic.
func (s *secureBroker) testPartialViews(t *testing.T) {
	s.tell(t, "acl delete bob --operation describe-configs --topic orders -y")
	const cluster = "User:bob lacks Describe on the cluster; unless an ACL denies it, an administrator can allow it with: millrace acl add bob --operation describe --cluster"
	for line, wanted := range map[string][]string{
		"topic describe orders -P bob":                   {"HIGH-WATERMARK", cluster, "acl add bob --operation describe-configs --topic orders"},
		"cluster health -P bob":                          {"\nhealthy\n", cluster},
		"top --interval 100ms -P bob":                    {"\norders ", cluster},
		"doctor -P bob":                                  {"answers at @MAIN", "lacks Describe on the cluster", "this needs Describe on the cluster"},
		"doctor":                                         {"broker 1 answers at @MAIN", "every partition has a leader"},
		"doctor -b @MAIN":                                {"requires TLS", "--tls-ca", "exit 4"},
		"doctor --user admin -b @CLEAR":                  {"needs a password", "exit 2"},
		"MILLRACE_PASSWORD=MARK doctor":                  {`rejects the login of "admin"`, "exit 4"},
		"security status -P bob":                         {"lacks Describe on the cluster", "exit 4"},
		"cluster upgrade status -P bob":                  {"lacks Describe on the cluster", "exit 4"},
		"user password bob -y -P bob":                    {"cannot change their own password", "exit 4"},
		"debug bundle --unit none -o DIR/bob.zip -P bob": {"only to a user with Describe", "AUTHORIZATION_FAILED, "},
		"debug bundle --unit none -o DIR/x.zip -b @MAIN": {"TLS or the login failed"},
		"bench produce -n 10 -P bob":                     {"--topic-prefix millrace-bench-", "exit 4"},
	} {
		page := s.tell(t, line)
		for _, want := range wanted {
			if !strings.Contains(page, want) || strings.Contains(page, "\nexit 4") != slices.Contains(wanted, "exit 4") {
				t.Errorf("want %q in:\n%s", want, page)
			}
		}
	}
}

// testBundle asks for the password once, reaches HTTPS, and keeps no secret (S17).
func (s *secureBroker) testBundle(t *testing.T) {
	page := s.tell(t, "?admin-MARK debug bundle -b @MAIN --tls-ca DIR/ca.crt --user admin --unit none -o DIR/bundle.zip")
	if !strings.Contains(page, ", 0 missing") || !strings.Contains(page, "metrics.txt") {
		t.Fatal(page)
	}
	archive, err := zip.OpenReader(s.path("bundle.zip"))
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	for _, f := range archive.File {
		if content, _ := fs.ReadFile(archive, f.Name); bytes.Contains(content, []byte(marked)) {
			t.Errorf("%s has the password", f.Name)
		}
	}
}

// testDeletedUser ends each kind of running consumer, with the cause (S13).
func (s *secureBroker) testDeletedUser(t *testing.T) {
	s.tell(t, "user create leaver -o DIR/leaver.password\nacl add leaver --consumer --topic orders --group-prefix leaver")
	password, err := credentials.ReadFile(s.path("leaver.password"))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var reading, ended sync.WaitGroup
	consumer := func(consume func(gotRecord func())) {
		reading.Add(1)
		gotRecord := sync.OnceFunc(reading.Done)
		ended.Go(func() {
			defer gotRecord()
			consume(gotRecord)
		})
	}
	for _, flags := range [][]string{nil, {"-g", "leaver"}} {
		consumer(func(gotRecord func()) {
			var errs bytes.Buffer
			code := Main(append([]string{"consume", "orders", "--config", s.path("admin.yaml"), "--user", "leaver", "--password-file", s.path("leaver.password")}, flags...),
				app.Environment{Context: ctx, In: strings.NewReader(""), Out: calling(gotRecord), Err: &lockedWriter{w: &errs}, Now: time.Now,
					Environ: []string{"XDG_CONFIG_HOME=" + s.dir, "MILLRACE_TIMEOUT=50s"}})
			if page := errs.String(); code != app.ExitDenied || strings.Count(page, "rejects the login") != 1 ||
				!strings.Contains(page, "error: the broker at "+s.ListenerAddr("MAIN")+` rejects the login of "leaver"`) {
				t.Errorf("consume %s: exit %d\n%s", flags, code, page)
			}
		})
	}
	c := s.open(t, client.WithSCRAM("leaver", password))
	consumer(func(gotRecord func()) {
		err := c.Run(ctx, func(context.Context, *client.Record) error { gotRecord(); return nil }, client.Topics("orders"))
		if !errors.Is(err, client.ErrCredentials) {
			t.Errorf("Run: %v", err)
		}
	})
	reading.Wait()
	s.tell(t, "user delete leaver -y")
	ended.Wait()
	for err = nil; !errors.Is(err, client.ErrCredentials); { // a record waits for the end of its context
		if ctx.Err() != nil {
			t.Fatalf("Produce: %v", err)
		}
		short, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
		err = c.Produce(short, &client.Record{Topic: "orders"})
		cancel()
	}
}

// calling is a writer that calls its function.
type calling func()

func (f calling) Write(p []byte) (int, error) {
	f()
	return len(p), nil
}

// testMayDescribe covers what keeps a consumer from causing a denial on every broker every minute.
func (s *secureBroker) testMayDescribe(t *testing.T) {
	for address, want := range map[string]bool{s.ListenerAddr("OPEN"): false, brokerAddress: true} {
		c, err := client.Open(t.Context(), []string{address})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if probe.MayDescribeCluster(t.Context(), c) != want {
			t.Errorf("at %s: want %t", address, want)
		}
	}
}
