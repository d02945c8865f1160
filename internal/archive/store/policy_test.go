package store

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"strings"
	"testing"
)

// permission is an action of IAM on a resource.
type permission struct{ action, resource string }

// permissionsInManual returns what the manual's IAM policy allows.
func permissionsInManual(t *testing.T) map[permission]bool {
	t.Helper()
	page, err := os.ReadFile("../../../docs/operations/stores.md")
	if err != nil {
		t.Fatal(err)
	}

	var policy struct {
		Statement []struct {
			Effect, Resource string
			Action           []string
		}
	}
	_, block, _ := strings.Cut(string(page), "```json\n")
	if err := json.NewDecoder(strings.NewReader(block)).Decode(&policy); err != nil {
		t.Fatalf("the page has no policy: %v", err)
	}

	allowed := map[permission]bool{}
	for _, statement := range policy.Statement {
		for _, action := range statement.Action {
			allowed[permission{action, statement.Resource}] = statement.Effect == "Allow"
		}
	}
	return allowed
}

// permissionFor returns what Amazon asks of a request for s3://backups/prod. A request of an unknown
// kind gets a permission that no policy has.
func permissionFor(r *http.Request) permission {
	const bucket, objects = "arn:aws:s3:::backups", "arn:aws:s3:::backups/prod/*"
	readsBucket := r.URL.Path == "/backups/" && r.Method == http.MethodGet
	isForObject := strings.HasPrefix(r.URL.Path, "/backups/prod/") && r.URL.RawQuery == ""

	switch {
	case readsBucket && r.URL.Query().Has("list-type"):
		return permission{"s3:ListBucket", bucket}
	case readsBucket && r.URL.Query().Has("lifecycle"):
		return permission{"s3:GetLifecycleConfiguration", bucket}
	case isForObject && r.Method == http.MethodGet:
		return permission{"s3:GetObject", objects}
	case isForObject && r.Method == http.MethodPut:
		return permission{"s3:PutObject", objects}
	case isForObject && r.Method == http.MethodDelete:
		return permission{"s3:DeleteObject", objects}
	}
	return permission{r.Method, r.URL.String()}
}

func TestTheManualsPolicyAllowsExactlyWhatIsSent(t *testing.T) {
	needed := map[permission]bool{}
	versionedBucket := mock(func(w http.ResponseWriter, r *http.Request) {
		p := permissionFor(r)
		needed[p] = true

		switch p.action {
		case "s3:ListBucket":
			fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
		case "s3:GetLifecycleConfiguration":
			fmt.Fprint(w, "<LifecycleConfiguration></LifecycleConfiguration>")
		case "s3:GetObject":
			w.Header().Set("Content-Length", "4")
			fmt.Fprint(w, "data")
		case "s3:DeleteObject":
			w.Header().Set("X-Amz-Delete-Marker", "true")
			w.WriteHeader(http.StatusNoContent)
		}
	})
	s, err := Open("s3://backups/prod?endpoint=http://store.invalid", Options{Getenv: staticKeys, Transport: versionedBucket})
	if err != nil {
		t.Fatal(err)
	}

	ctx := t.Context()
	putErr := s.Put(ctx, "data/a", []byte("data"))
	putNewErr := s.PutNew(ctx, "points/1", []byte("data"))
	_, getErr := s.GetRange(ctx, "data/a", 0, 4)
	_, listErr := s.List(ctx, "data/")
	deleteErr := s.Delete(ctx, "data/a")
	_, rulesErr := KeepsDeleted(ctx, s, "data/")
	if err := errors.Join(putErr, putNewErr, getErr, listErr, deleteErr, rulesErr); err != nil {
		t.Fatal(err)
	}

	if allowed := permissionsInManual(t); !maps.Equal(allowed, needed) {
		t.Errorf("the policy allows %v, and the requests need %v", allowed, needed)
	}
}
