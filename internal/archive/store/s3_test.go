//go:build s3

package store_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/internal/inprocess"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/tools/backup"
	"github.com/millrace/millrace/internal/tools/transfer"
	"github.com/millrace/millrace/server"
)

const seaweedVersion = "4.18"

// startS3 installs and starts SeaweedFS, and returns a function that opens stores on it.
func startS3(t *testing.T) func(path, secret string) store.Store {
	prefix, dir := filepath.Join(got(os.UserCacheDir()), "millrace", "seaweedfs-"+seaweedVersion), t.TempDir()
	if _, err := os.Stat(prefix + "/bin/weed"); err != nil {
		if out, err := exec.Command("micromamba", "create", "-qy", "-p", prefix, "-c", "conda-forge", "seaweedfs="+seaweedVersion).CombinedOutput(); err != nil {
			t.Fatalf("install SeaweedFS with micromamba: %v\n%s", err, out)
		}
	}
	os.WriteFile(dir+"/users.json", []byte(`{"identities":[{"name":"t","actions":["Admin"],"credentials":[{"accessKey":"id","secretKey":"right"}]}]}`), 0o600)
	args := strings.Fields(`-logtostderr server -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -master.volumeSizeLimitMB=256
		-volume.max=64 -s3 -s3.config=users.json -s3.port.iceberg=0 -s3.localSocket=s3.sock -filer.localSocket=filer.sock`)
	ports := got(localcluster.FreePorts(4))
	for i, part := range []string{"s3", "master", "volume", "filer"} {
		args = append(args, fmt.Sprintf("-%s.port=%d", part, ports[i].HTTP), fmt.Sprintf("-%s.port.grpc=%d", part, ports[i].RPC))
	}
	log := got(os.Create(dir + "/log"))
	weed := exec.CommandContext(t.Context(), prefix+"/bin/weed", args...)
	weed.Dir, weed.Env, weed.Stderr = dir, []string{"HOME=" + dir, "AWS_EC2_METADATA_DISABLED=true"}, log
	if err := weed.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { weed.Wait(); log.Close() })

	address := fmt.Sprint("127.0.0.1:", ports[0].HTTP)
	transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return net.Dial("tcp", address) }}
	open := func(path, secret string) store.Store {
		return got(store.Open("s3://"+path+"?endpoint=http://"+address, store.Options{Transport: transport, Getenv: func(name string) string {
			return map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": secret}[name]
		}}))
	}
	admin := got(minio.New(address, &minio.Options{Transport: transport, Region: "us-east-1", Creds: credentials.NewStaticV4("id", "right", "")}))
	for deadline, tick := time.Now().Add(2*time.Minute), time.Tick(time.Second); ; <-tick {
		admin.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{})
		if err := open("bucket", "right").Put(t.Context(), "ready", []byte{1}); err == nil {
			return open
		} else if time.Now().After(deadline) {
			t.Fatalf("%v\n%s", err, got(os.ReadFile(log.Name())))
		}
	}
}

func TestS3(t *testing.T) {
	open, ctx := startS3(t), t.Context()
	contract(t, open("bucket/a prefix/", "right"), 1100)
	for want, s := range map[string]store.Store{"check the keys": open("bucket", "wrong"), "create the bucket": open("buckte", "right")} {
		if _, err := s.List(ctx, ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}

	from, to := millracetest.Start(t), millracetest.Start(t, millracetest.Nodes(3))
	values, value, random := make([]string, 400), make([]byte, 100_000), rand.NewChaCha8([32]byte{})
	for i := range values {
		random.Read(value)
		values[i] = string(value)
	}
	from.CreateTopic("orders", 1)
	from.Send("orders", values...)
	on := func(c *client.Client) backup.Options {
		return backup.Options{Cluster: c, Timeout: time.Minute, Note: func(text string) { t.Error(text) }}
	}
	saved := got(backup.Take(ctx, on(from.Client()), open("bucket/backup", "right"), new(transfer.Work)))
	if err := got(backup.PlanRestore(ctx, on(to.Client()), saved, backup.RestoreOptions{})).Run(ctx, new(transfer.Work)); err != nil {
		t.Fatal(err)
	}
	to.Expect("orders", values...)

	continuous := open("bucket/continuous", "right")
	brokers := got(inprocess.Listen(inprocess.Config{Dir: t.TempDir(), Nodes: 3, OnConfig: func(c *server.Config) { c.Archive = continuous.String() }}))
	defer brokers.KillAll()
	got(0, brokers.StartAll(store.Substitute(ctx, continuous)))
	c := got(client.Open(ctx, brokers.KafkaAddrs()))
	defer c.Close()
	got(0, got(backup.PlanRestore(ctx, on(c), saved, backup.RestoreOptions{})).Run(ctx, new(transfer.Work)))
	got(ops.SyncArchive(ctx, c.Kgo(), nil))
	newest := got(archive.Open(ctx, continuous, "", time.Time{}))
	got(0, got(backup.PlanRestore(ctx, on(to.Client()), newest, backup.RestoreOptions{As: "again"})).Run(ctx, new(transfer.Work)))
	to.Expect("again", values...)
}
