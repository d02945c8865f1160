package cli

import (
	"encoding/binary"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestUpgradeOfAServerThatIsNotMillrace checks that no level is made up for a broker without a status.
func TestUpgradeOfAServerThatIsNotMillrace(t *testing.T) {
	env := []string{"MILLRACE_BROKERS=" + startPlainKafka(t)}

	for _, line := range []string{"cluster upgrade status", "cluster upgrade finalize --dry-run"} {
		o := runIn(t, t.Context(), env, "", strings.Fields(line)...)
		if o.code == 0 || o.out != "" || !strings.Contains(o.err, "it is not Millrace") {
			t.Errorf("%s: exit %d\n%s%s", line, o.code, o.out, o.err)
		}
	}
}

// startPlainKafka starts a broker that describes its cluster without any field of ours, and returns its address.
func startPlainKafka(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)

	var work sync.WaitGroup
	t.Cleanup(func() {
		_ = listener.Close()
		work.Wait()
	})

	work.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			work.Go(func() { servePlainKafka(conn) })
		}
	})
	return listener.Addr().String()
}

// servePlainKafka responds to the requests of a connection, until its client closes it.
func servePlainKafka(conn net.Conn) {
	defer conn.Close()

	for {
		var size uint32
		if binary.Read(conn, binary.BigEndian, &size) != nil {
			return
		}
		frame := make([]byte, size)
		if _, err := io.ReadFull(conn, frame); err != nil {
			return
		}

		header := kbin.Reader{Src: frame}
		key := kmsg.Key(header.Int16())
		response := plainKafkaResponse(key, conn.LocalAddr().(*net.TCPAddr))
		response.SetVersion(header.Int16())

		body := kbin.AppendInt32(nil, header.Int32()) // the correlation id
		if response.IsFlexible() && key != kmsg.ApiVersions {
			body = append(body, 0) // the header has no tagged fields
		}
		if _, err := conn.Write(kbin.AppendBytes(nil, response.AppendTo(body))); err != nil {
			return
		}
	}
}

// plainKafkaResponse returns the response of a cluster whose only broker is 0, at an address.
func plainKafkaResponse(key kmsg.Key, at *net.TCPAddr) kmsg.Response {
	switch key {
	case kmsg.ApiVersions:
		versions := kmsg.NewPtrApiVersionsResponse()
		for _, known := range []kmsg.Key{kmsg.Metadata, kmsg.ApiVersions, kmsg.DescribeConfigs, kmsg.DescribeCluster} {
			versions.ApiKeys = append(versions.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: known.Int16(), MaxVersion: known.Request().MaxVersion()})
		}
		return versions
	case kmsg.Metadata:
		return &kmsg.MetadataResponse{Brokers: []kmsg.MetadataResponseBroker{{Host: at.IP.String(), Port: int32(at.Port)}}}
	case kmsg.DescribeCluster:
		return &kmsg.DescribeClusterResponse{Brokers: []kmsg.DescribeClusterResponseBroker{{Host: at.IP.String(), Port: int32(at.Port)}}}
	}
	return key.Response()
}
