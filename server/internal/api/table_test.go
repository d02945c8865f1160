package api

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/network"
)

// The table and the files are the same list. A key has its file here, in package groups, or in both.
func TestOneFileForEachKey(t *testing.T) {
	files, err := filepath.Glob("[0-9][0-9]_*.go")
	if err != nil {
		t.Fatal(err)
	}
	forwarded, err := filepath.Glob("../groups/[0-9][0-9]_*.go")
	if err != nil {
		t.Fatal(err)
	}
	var got, want []string
	for _, f := range slices.Concat(files, forwarded) {
		if !strings.HasSuffix(f, "_test.go") {
			got = append(got, filepath.Base(f)[:2])
		}
	}
	slices.Sort(got)
	got = slices.Compact(got)

	last := int16(-1)
	for _, row := range apis {
		want = append(want, fmt.Sprintf("%02d", row.key))
		req := kmsg.RequestForKey(row.key)
		if row.key <= last || req.MaxVersion() < row.max || kmsg.NameForKey(row.key) == "Unknown" {
			t.Errorf("row %s: key %d after %d, decoder up to %d", row.name, row.key, last, req.MaxVersion())
		}
		if row.handle == nil || (row.begin != nil) != (row.mode == network.Pipelined) {
			t.Errorf("row %s: it needs handle, and begin exactly if it is pipelined", row.name)
		}
		last = row.key
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Fatalf("table and files differ:\n%s", d)
	}

}

// Every handler, at every version, returns a response that decodes.
func TestEveryVersionIsServed(t *testing.T) {
	n := newTestNode(t, 1, map[string]string{"offsets.topic.num.partitions": "2", "group.initial.rebalance.delay.ms": "0"})
	n.Cluster.MustChange(&metadata.SetLevel{Level: metadata.NewestLevel})
	n.Topic(t, "t", 1, nil)
	for i := range apis {
		row := &apis[i]
		if row.begin != nil {
			continue // an empty produce is in TestAcksZero and others
		}
		for version := row.min; version <= row.max; version++ {
			t.Run(fmt.Sprintf("%s v%d", row.name, version), func(t *testing.T) {
				req := kmsg.RequestForKey(row.key)
				req.SetVersion(version)
				switch r := req.(type) {
				case *kmsg.ApiVersionsRequest:
					r.ClientSoftwareName, r.ClientSoftwareVersion = "test", "1"
				case *kmsg.FetchRequest:
					r.SessionEpoch = -1
				}
				n.Call(t, req)
			})
		}
	}
}

func TestEveryRowDeclaresItsPolicy(t *testing.T) {
	var open []string
	for _, row := range apis {
		if row.access == nil {
			t.Fatalf("%s has no access rule", row.name)
		}
		// The connection may drop the first response without releasing it, and call the handler again.
		if row.idempotent && row.mode != network.Ordered {
			t.Errorf("%s cannot be idempotent in mode %d", row.name, row.mode)
		}
		if len(row.access.Needs) == 0 {
			open = append(open, row.name)
			continue
		}
		if row.preAuth {
			t.Errorf("%s needs a permission, but is allowed before there is a principal", row.name)
		}
		for _, p := range row.access.Needs {
			if !slices.Contains(acl.Operations(p.Type), p.Operation) {
				t.Errorf("%s: Kafka has no operation %v on %v", row.name, p.Operation, p.Type)
			}
			if row.idempotent && p.Operation != acl.Describe && p.Operation != acl.DescribeConfigs {
				t.Errorf("%s needs %v, so it is probably not idempotent", row.name, p.Operation)
			}
		}
	}
	if want := []string{"SaslHandshake", "ApiVersions", "SaslAuthenticate", "CreateDelegationToken", "RenewDelegationToken",
		"ExpireDelegationToken", "DescribeDelegationToken", "DescribeCluster"}; !slices.Equal(open, want) {
		t.Errorf("anyone may send %v, want %v", open, want)
	}
}
