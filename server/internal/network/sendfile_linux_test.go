package network

import (
	"errors"
	"io"
	"net"
	"path/filepath"
	"sync"
	"testing"

	"github.com/millrace/millrace/internal/testing/paired"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// BenchmarkRatioSendfile reads a log of 64 MiB from the page cache into a socket, a fetch of 1 MiB
// at a time, beside a bare sendfile loop over its file. CRCs are checked in the first turn, and
// then every two seconds: -benchtime 1x shows a read that checks them all.
func BenchmarkRatioSendfile(b *testing.B) {
	check := func(errs ...error) {
		if err := errors.Join(errs...); err != nil {
			b.Fatal(err)
		}
	}
	dir := filepath.Join(b.TempDir(), "topics", "events", "0")
	l, err := log.Create(log.Options{FS: vfs.OS(), Dir: dir, Identity: log.Identity{Topic: "events", TopicID: segment.TopicID{1}, Incarnation: 1}})
	check(err)
	defer l.Close()
	a := l.Begin()
	for range 4096 {
		frame := segment.Build([]segment.Record{{Value: make([]byte, 16<<10)}}, segment.BuildOptions{})
		segment.Stamp(frame, a.NextOffset(), 1)
		check(a.Stage(log.Entry{Index: a.NextIndex(), Term: 1, Frame: frame}))
	}
	check(a.Commit())
	_, err = l.Apply(l.LastIndex())
	file, unopened := vfs.OS().OpenReadOnly(filepath.Join(dir, segment.LogName(0)))
	check(err, unopened)
	defer file.Close()

	socket := newSendfiler(drained(b), make(chan struct{}, 1))
	send := func(file vfs.File, position, n int64) {
		_, err := socket.sendfile(file.(vfs.Descriptor).Fd(), position, n)
		check(err)
	}
	b.SetBytes(l.Size())
	paired.Run(b, func() {
		for at, end := segment.Offset(0), l.HighWatermark(); at < end; {
			s, err := l.Read(at, end, 1<<20+16<<10, true) // 64 batches
			check(err)
			send(s.File, s.Position, s.Length)
			at = s.Next
			s.Release()
		}
	}, func() { send(file, 0, l.Size()) })
}

// drained is a TCP connection whose other end reads everything.
func drained(b *testing.B) net.Conn {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	defer listener.Close()
	near, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		b.Fatal(err)
	}
	far, err := listener.Accept()
	if err != nil {
		b.Fatal(err)
	}
	var reading sync.WaitGroup
	reading.Go(func() {
		defer far.Close()
		for buffer := make([]byte, 1<<20); err == nil; {
			_, err = io.ReadFull(far, buffer)
		}
	})
	b.Cleanup(func() { near.Close(); reading.Wait() })
	return near
}
