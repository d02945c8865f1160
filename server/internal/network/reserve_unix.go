//go:build linux || darwin

package network

import (
	"errors"
	"net"
	"os"
	"sync"
	"syscall"
)

// reserved is a socket that is bound and does not listen yet.
type reserved struct {
	addr *net.TCPAddr

	mu       sync.Mutex   // guards the rest
	file     *os.File     // the socket, nil after Open or Close
	listener net.Listener // nil before Open
}

// Reserve binds a TCP address as net.Listen does, port 0 included, but the system refuses
// connections to it until [Listener.Start]. macOS leaves them unanswered instead, so a client there
// waits until the start or until its own time limit.
func Reserve(network, address string) (net.Listener, error) {
	addr, err := net.ResolveTCPAddr(network, address)
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: network, Err: err}
	}
	file, err := bind(addr)
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: network, Addr: addr, Err: err}
	}
	bound, err := boundTo(file)
	if err != nil {
		return nil, errors.Join(&net.OpError{Op: "listen", Net: network, Addr: addr, Err: err}, file.Close())
	}
	return &reserved{addr: bound, file: file}, nil
}

// bind makes the socket. A wildcard address covers IPv6 and IPv4 if the machine has both.
func bind(addr *net.TCPAddr) (*os.File, error) {
	if v4 := addr.IP.To4(); v4 != nil && !v4.IsUnspecified() {
		return bindSocket(syscall.AF_INET, &syscall.SockaddrInet4{Port: addr.Port, Addr: [4]byte(v4)})
	}
	v6 := &syscall.SockaddrInet6{Port: addr.Port}
	if !addr.IP.IsUnspecified() && addr.IP != nil {
		v6.Addr = [16]byte(addr.IP.To16())
		if zone, err := net.InterfaceByName(addr.Zone); err == nil {
			v6.ZoneId = uint32(zone.Index)
		}
	}
	file, err := bindSocket(syscall.AF_INET6, v6)
	if ipv4WillDo(v6, err) {
		return bindSocket(syscall.AF_INET, &syscall.SockaddrInet4{Port: addr.Port})
	}
	return file, err
}

// ipv4WillDo reports whether the wildcard address was asked for on a machine without IPv6. A caller
// that asked for one address, such as the loopback, must not get all of them instead.
func ipv4WillDo(asked *syscall.SockaddrInet6, err error) bool {
	return (errors.Is(err, syscall.EAFNOSUPPORT) || errors.Is(err, syscall.EADDRNOTAVAIL)) && asked.Addr == [16]byte{}
}

// bindSocket binds a socket to an address that it shares with no other. Linux lets two sockets bind
// the same address if both set SO_REUSEADDR and neither listens, so two brokers that wait for their
// cluster would both take it for theirs. But without that option an address cannot be bound while
// connections of its previous owner linger, which is for a minute after a broker restarts. So the
// option is set only if it is needed, and only for the duration of the call.
func bindSocket(family int, to syscall.Sockaddr) (*os.File, error) {
	syscall.ForkLock.RLock()
	fd, err := syscall.Socket(family, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fd)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	if family == syscall.AF_INET6 {
		err = os.NewSyscallError("setsockopt", syscall.SetsockoptInt(fd, syscall.IPPROTO_IPV6, syscall.IPV6_V6ONLY, 0))
	}
	if err == nil {
		err = os.NewSyscallError("bind", syscall.Bind(fd, to))
	}
	if errors.Is(err, syscall.EADDRINUSE) {
		if err = reuse(fd, 1); err == nil {
			err = os.NewSyscallError("bind", syscall.Bind(fd, to))
		}
		if err == nil {
			err = reuse(fd, 0)
		}
	}
	if err != nil {
		return nil, errors.Join(err, syscall.Close(fd))
	}
	return os.NewFile(uintptr(fd), "listener"), nil
}

// reuse sets SO_REUSEADDR (1) or clears it (0).
func reuse(fd, allowed int) error {
	return os.NewSyscallError("setsockopt", syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, allowed))
}

// boundTo returns the address that the system gave the socket.
func boundTo(file *os.File) (*net.TCPAddr, error) {
	name, err := syscall.Getsockname(int(file.Fd()))
	switch a := name.(type) {
	case *syscall.SockaddrInet4:
		return &net.TCPAddr{IP: a.Addr[:], Port: a.Port}, nil
	case *syscall.SockaddrInet6:
		return &net.TCPAddr{IP: a.Addr[:], Port: a.Port}, nil
	}
	return nil, os.NewSyscallError("getsockname", err)
}

// Open begins to accept connections. It fails if another socket has taken the address, which it
// can only in the moments in which SO_REUSEADDR is set.
func (r *reserved) Open() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.file == nil {
		return net.ErrClosed
	}
	// Connections inherit the option, so the next broker can bind while they linger.
	err := reuse(int(r.file.Fd()), 1)
	if err == nil { // the system caps the backlog
		err = os.NewSyscallError("listen", syscall.Listen(int(r.file.Fd()), 1<<16-1))
	}
	if err == nil {
		r.listener, err = net.FileListener(r.file) // a copy of the descriptor
	}
	if err != nil {
		return &net.OpError{Op: "listen", Net: "tcp", Addr: r.addr, Err: err}
	}
	err = r.file.Close()
	r.file = nil
	return err
}

// Accept implements net.Listener, after Open.
func (r *reserved) Accept() (net.Conn, error) {
	r.mu.Lock()
	l := r.listener
	r.mu.Unlock()
	if l == nil {
		return nil, net.ErrClosed
	}
	return l.Accept()
}

// Close implements net.Listener.
func (r *reserved) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.listener != nil:
		return r.listener.Close()
	case r.file == nil:
		return net.ErrClosed
	}
	err := r.file.Close()
	r.file = nil
	return err
}

// Addr implements net.Listener.
func (r *reserved) Addr() net.Addr { return r.addr }
