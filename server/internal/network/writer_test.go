package network

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"path/filepath"
	"runtime"
	"sync"
	"testing"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/server/internal/admission"
)

// sendFileRange sends most of a file from one end of a connection, checks what arrives at the
// other, and returns its size and the counters.
func sendFileRange(t *testing.T, from, to net.Conn) (int64, Stats) {
	defer to.Close()
	content := make([]byte, 200<<10)
	rand.NewChaCha8([32]byte{}).Read(content)
	file, err := vfs.OS().Create(filepath.Join(t.TempDir(), "segment.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := file.WriteAt(content, 0); err != nil {
		t.Fatal(err)
	}
	l := NewListener(nil, Config{Memory: admission.New(testMemory, 128)})
	slice := log.Slice{File: file, Position: 1000, Length: int64(len(content)) - 1000}
	var sender sync.WaitGroup
	defer sender.Wait()
	sender.Go(func() {
		defer from.Close()
		if err := newResponseWriter(l, from, new(admission.Account)).writeSlice(&slice); err != nil {
			t.Error(err)
		}
	})
	if got, err := io.ReadAll(to); err != nil || !bytes.Equal(got, content[1000:]) {
		t.Fatalf("%d bytes, %v", len(got), err)
	}
	return slice.Length, l.Stats()
}

// A socket that takes a little at a time gets the right bytes: the position is the writer's own,
// not the descriptor's.
func TestSendfileInSmallSteps(t *testing.T) {
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	client, err := net.Dial("tcp", socket.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	served, err := socket.Accept()
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(served.(*net.TCPConn).SetWriteBuffer(16<<10), client.(*net.TCPConn).SetReadBuffer(16<<10)); err != nil {
		t.Fatal(err)
	}
	if size, stats := sendFileRange(t, served, client); runtime.GOOS == "linux" && stats != (Stats{SendfileBytes: size}) {
		t.Errorf("of %d bytes: %+v", size, stats)
	}
}

// A connection that is no TCP socket gets a copy.
func TestFileRangeIsCopiedWithoutTCP(t *testing.T) {
	served, client := net.Pipe()
	if size, stats := sendFileRange(t, served, client); stats != (Stats{CopiedBytes: size}) {
		t.Errorf("of %d bytes: %+v", size, stats)
	}
}
