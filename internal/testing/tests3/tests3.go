// Package tests3 runs SeaweedFS, an S3 server, for a test. It installs it with micromamba.
package tests3

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/millrace/millrace/internal/testing/kafkajars"
	"github.com/millrace/millrace/internal/testing/localcluster"
)

const version = "4.18"

// Every server has this bucket and this user.
const (
	Bucket = "bucket"
	Region = "us-east-1"
	KeyID  = "id"
	Secret = "right"
)

const users = `{"identities": [{"name": "test", "actions": ["Admin"],
	"credentials": [{"accessKey": "` + KeyID + `", "secretKey": "` + Secret + `"}]}]}`

const arguments = `-logtostderr server -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false
	-master.volumeSizeLimitMB=256 -volume.max=64 -filer.localSocket=filer.sock
	-s3 -s3.config=users.json -s3.port.iceberg=0 -s3.localSocket=s3.sock`

// Server is a running S3 server.
type Server struct {
	// Address is the host and port at which it speaks plain HTTP.
	Address string
}

// Start returns a server whose bucket takes writes. It ends with the test.
func Start(t testing.TB) *Server {
	t.Helper()
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "users.json"), []byte(users), 0o600))
	log, err := os.Create(filepath.Join(dir, "log"))
	must(t, err)
	defer log.Close()

	parts := []string{"s3", "master", "volume", "filer"}
	ports, err := localcluster.FreePorts(len(parts))
	must(t, err)
	defer runtime.KeepAlive(ports) // reserves them until the server listens

	args := strings.Fields(arguments)
	for i, part := range parts {
		args = append(args, fmt.Sprintf("-%s.port=%d", part, ports[i].HTTP))
		args = append(args, fmt.Sprintf("-%s.port.grpc=%d", part, ports[i].RPC))
	}

	weed := exec.CommandContext(t.Context(), install(t), args...)
	weed.Dir = dir
	weed.Env = []string{"HOME=" + dir, "AWS_EC2_METADATA_DISABLED=true"}
	weed.Stderr = log
	weed.SysProcAttr = kafkajars.ChildAttributes()
	must(t, weed.Start())
	t.Cleanup(func() { _ = weed.Wait() }) // it has been killed

	s := &Server{Address: fmt.Sprint("127.0.0.1:", ports[0].HTTP)}
	if err := s.awaitBucket(t.Context()); err != nil {
		logged, _ := os.ReadFile(log.Name())
		t.Fatalf("SeaweedFS takes no writes: %v\n%s", err, logged)
	}
	return s
}

// Transport sends every request to the server, whichever host it names.
func (s *Server) Transport() http.RoundTripper {
	dial := func(context.Context, string, string) (net.Conn, error) { return net.Dial("tcp", s.Address) }
	return &http.Transport{DialContext: dial}
}

// install returns the path of the server's executable.
func install(t testing.TB) string {
	cache, err := os.UserCacheDir()
	must(t, err)
	prefix := filepath.Join(cache, "millrace", "seaweedfs-"+version)
	executable := filepath.Join(prefix, "bin", "weed")
	if _, err := os.Stat(executable); err == nil {
		return executable
	}

	out, err := exec.Command("micromamba", "create", "-qy", "-p", prefix, "-c", "conda-forge", "seaweedfs="+version).CombinedOutput()
	if err != nil {
		t.Fatalf("install SeaweedFS with micromamba: %v\n%s", err, out)
	}
	return executable
}

// awaitBucket creates the bucket, and waits until it has stored an object.
func (s *Server) awaitBucket(ctx context.Context) error {
	keys := credentials.NewStaticV4(KeyID, Secret, "")
	admin, err := minio.New(s.Address, &minio.Options{Transport: s.Transport(), Region: Region, Creds: keys})
	if err != nil {
		return err
	}

	deadline := time.Now().Add(2 * time.Minute)
	tick := time.Tick(time.Second)
	for {
		_ = admin.MakeBucket(ctx, Bucket, minio.MakeBucketOptions{}) // the write shows whether it exists
		_, err := admin.PutObject(ctx, Bucket, "ready", strings.NewReader("1"), 1, minio.PutObjectOptions{})
		if err == nil || time.Now().After(deadline) {
			return err
		}
		<-tick
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
