package api

import (
	"encoding/binary"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

func TestSoftwareName(t *testing.T) {
	for name, want := range map[string]bool{"kgo": true, "apache-kafka-java": true, "a.b-1": true, "": false, "-a": false, "a.": false,
		"a b": false, "a\nb": false, strings.Repeat("x", 129): true} {
		if softwareName(name) != want {
			t.Errorf("softwareName(%q) is not %v", name, want)
		}
	}
}

func TestUnsupportedApiVersionsGetsTheList(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.Cluster.MustChange(&metadata.SetLevel{Level: metadata.NewestLevel})
	c := apitest.Dial(t, n.Addr)
	defer c.Close()
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "future", "9"
	req.SetVersion(3)
	b := apitest.Frame(7, req)
	binary.BigEndian.PutUint16(b[6:], 77)
	if _, err := c.Write(b); err != nil {
		t.Fatal(err)
	}
	id, body := c.Receive(t)
	resp := kmsg.NewPtrApiVersionsResponse() // version 0
	if err := resp.ReadFrom(body); err != nil || id != 7 || resp.ErrorCode != 35 || len(resp.ApiKeys) != len(apis) {
		t.Fatalf("answer %d: %v, code %d, %d keys", id, err, resp.ErrorCode, len(resp.ApiKeys))
	}
	// The connection goes on with a version that is in the list.
	got := c.Request(t, req).(*kmsg.ApiVersionsResponse)
	if got.ErrorCode != 0 || len(got.ApiKeys) != len(apis) {
		t.Fatalf("version 3: code %d, %d keys", got.ErrorCode, len(got.ApiKeys))
	}
}

// A client that believes to speak with another broker is told so (KIP-1242).
func TestApiVersionsOfAnotherBroker(t *testing.T) {
	n := newTestNode(t, 1, nil)
	own, other := n.Cluster.ClusterID(), "other-cluster"
	id := int32(n.Cluster.Node())
	for _, row := range []struct {
		name    string
		version int16
		cluster *string
		id      int32
		code    int16
	}{
		{"nobody in particular", 5, nil, -1, 0},
		{"this one", 5, &own, id, 0},
		{"another cluster", 5, &other, id, kerr.RebootstrapRequired.Code},
		{"another node", 5, &own, id + 1, kerr.RebootstrapRequired.Code},
		{"a cluster without a node", 5, &own, -1, kerr.InvalidRequest.Code},
		{"a node without a cluster", 5, nil, id, kerr.InvalidRequest.Code},
		{"before version 5", 4, &other, id, 0},
	} {
		c := apitest.Dial(t, n.Addr)
		req := kmsg.NewPtrApiVersionsRequest()
		req.SetVersion(row.version)
		req.ClientSoftwareName, req.ClientSoftwareVersion, req.ClusterID, req.NodeID = "kgo", "1", row.cluster, row.id
		if got := c.Request(t, req).(*kmsg.ApiVersionsResponse); got.ErrorCode != row.code {
			t.Errorf("%s: code %d, want %d", row.name, got.ErrorCode, row.code)
		}
		c.Close()
	}
}

// TestFranzGoIsKnown: franz-go's first request has a version that is spoken, else
// its name would stay unknown, and every batch be inflated for it.
func TestFranzGoIsKnown(t *testing.T) {
	if newest := kmsg.NewPtrApiVersionsRequest().MaxVersion(); newest != apis.lookup(int16(kmsg.ApiVersions)).max {
		t.Errorf("franz-go asks with version %d, the newest spoken is %d", newest, apis.lookup(int16(kmsg.ApiVersions)).max)
	}
}
