package store

import (
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/minio/minio-go/v7/pkg/signer"
)

// directoryBucket is a mock that hands out sessions, and checks each request's host and signature.
func directoryBucket(t *testing.T, region, wantHost string) mock {
	sessions := 0
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Host != wantHost {
			t.Errorf("%s: the host is %q, want %s", r.Method, r.URL.Host, wantHost)
		}

		id, secret := staticKeys("AWS_ACCESS_KEY_ID"), staticKeys("AWS_SECRET_ACCESS_KEY")
		token := r.Header.Get(sessionTokenHeader)
		if !r.URL.Query().Has("session") {
			id, secret = "id-"+token, "secret-"+token
		}
		expected := r.Clone(r.Context())
		expected.Host = wantHost
		expected = signer.SignV4Express(*expected, id, secret, token, region)
		if have, want := r.Header.Get("Authorization"), expected.Header.Get("Authorization"); have != want {
			t.Errorf("%s %s: the signature is %s, want %s", r.Method, r.URL, have, want)
		}

		switch query := r.URL.Query(); {
		case query.Has("session"):
			sessions++
			fmt.Fprintf(w, `<CreateSessionResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Credentials>`+
				`<AccessKeyId>id-%d</AccessKeyId><SecretAccessKey>secret-%[1]d</SecretAccessKey><SessionToken>%[1]d</SessionToken>`+
				`<Expiration>2100-01-01T00:00:00Z</Expiration></Credentials></CreateSessionResult>`, sessions)
		case query.Has("list-type"):
			fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
		}
	}
}

func TestADirectoryBucketIsReachedInAnyRegion(t *testing.T) {
	for _, c := range []struct{ bucket, region, wantHost string }{
		{"backups--use1-az4--x-s3", "us-east-1", "backups--use1-az4--x-s3.s3express-use1-az4.us-east-1.amazonaws.com"},
		{"backups--eum9-az1--x-s3", "eu-middle-9", "backups--eum9-az1--x-s3.s3express-eum9-az1.eu-middle-9.amazonaws.com"},
	} {
		// The clock stands still, so the same request gets the same signature.
		synctest.Test(t, func(t *testing.T) {
			s, err := Open("s3://"+c.bucket+"?region="+c.region, Options{Transport: directoryBucket(t, c.region, c.wantHost), Getenv: staticKeys})
			if err != nil {
				t.Fatal(err)
			}

			if err := s.Put(t.Context(), "object", []byte("data")); err != nil {
				t.Error(err)
			}
			if _, err := s.List(t.Context(), ""); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestADirectoryBucketCannotBeInThePath(t *testing.T) {
	_, err := Open("s3://backups--use1-az4--x-s3?addressing=path", Options{Transport: mock(deniesAll), Getenv: staticKeys})
	fails(t, err, "addressing=path, which Amazon does not serve")
}
