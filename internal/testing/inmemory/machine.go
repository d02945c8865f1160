// Package inmemory has the machine on which a whole broker runs in memory: a host of a transporttest
// network, with a crashfs disk and a model of the metadata's store. The simulator, the stories on virtual
// time and the crash tests all use it, and differ in when they end its broker.
//
//	m := inmemory.NewMachine(network, "broker1", crashfs.New(seed))
//	broker, err := server.Open(ctx, m.Config(1, join))
//	m.CrashDisk(crashfs.CrashOptions{Keep: crashfs.KeepRandom})
//	network.Kill(m.Host())
//	err = broker.Kill()
package inmemory

import (
	"fmt"
	"net"
	"sync"

	"github.com/millrace/millrace/internal/inprocess/hook"
	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/metamodel"
	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/server"
)

// DataDir is the broker's directory on each machine.
const DataDir = "/data"

// A Machine is a host with a disk. It is safe for concurrent use.
type Machine struct {
	network *transporttest.Network
	host    string

	mu    sync.Mutex
	disk  *crashfs.FS
	boots int // counts the times that the page cache was lost
}

// NewMachine returns a machine on which nothing runs.
func NewMachine(network *transporttest.Network, host string, disk *crashfs.FS) *Machine {
	return &Machine{network: network, host: host, disk: disk}
}

// Host returns the machine's name in the network.
func (m *Machine) Host() string { return m.host }

// KafkaAddr returns where its broker listens for clients.
func (m *Machine) KafkaAddr() string { return m.host + ":9092" }

// RPCAddr returns where its broker listens for other brokers.
func (m *Machine) RPCAddr() string { return m.host + ":33145" }

// Config returns the configuration of one run of a broker, with a new mount of the disk.
func (m *Machine) Config(id int32, join []string) server.Config {
	config := server.Config{
		NodeID:    id,
		Join:      join,
		DataDir:   DataDir,
		KafkaAddr: m.KafkaAddr(),
		RPCAddr:   m.RPCAddr(),
		HTTPAddr:  "none",
		Dial:      m.network.Dialer(m.host),
		Listen:    func(_, address string) (net.Listener, error) { return m.network.Listen(address) },
	}
	return hook.With(config, hook.Blocks{FS: m.Mount(), MetaStores: OpenMetaStores})
}

// OpenMetaStores opens the model of the metadata's stores. The real ones need a real file system.
func OpenMetaStores(fsys vfs.FS, dir string) (replication.MetaStores, error) {
	stores, err := metamodel.Open(fsys, dir)
	if err != nil {
		return nil, err
	}
	return stores, nil
}

// Disk returns the disk as a test sees it, whatever crashes.
func (m *Machine) Disk() *crashfs.FS {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.disk
}

// SetDisk gives the machine another disk, while no broker runs.
func (m *Machine) SetDisk(disk *crashfs.FS) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.disk = disk
}

// Reboot changes the boot ID, which tells the next broker that the page cache was lost.
func (m *Machine) Reboot() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.boots++
}

// CrashDisk ends all mounts, and keeps so much of what was not synced. Unless that is everything, the
// machine has lost power, and so reboots.
func (m *Machine) CrashDisk(options crashfs.CrashOptions) {
	if options.Keep != crashfs.KeepEverything {
		m.Reboot()
	}
	m.Disk().Crash(options)
}

// Mount returns the disk as a broker sees it, until the next crash.
func (m *Machine) Mount() Booted {
	m.mu.Lock()
	defer m.mu.Unlock()
	return Booted{m.disk.Mount(), fmt.Sprintf("%s-%d", m.host, m.boots)}
}

// Booted is a mounted disk with the boot ID of its machine.
type Booted struct {
	*crashfs.Mount
	bootID string
}

// BootID returns what a broker asks its file system for. No two machines have the same.
func (b Booted) BootID() string { return b.bootID }
