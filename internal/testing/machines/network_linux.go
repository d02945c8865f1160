package machines

import (
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Network is the network of one cluster: a bridge, and for each broker a namespace with one
// Address on it. This process has the last address of the subnet.
//
//	host ── bridge mr<pid>a ──┬── mr<pid>a-1 (10.213.x.1)
//	                          ├── mr<pid>a-2 (10.213.x.2)
//
// Packets are dropped in the receiver's namespace, by an nftables table that is replaced as a whole
// on each change. This process has no such table, so packets for it are dropped by their sender.
//
// Frames between brokers take a detour through a delayer, if the network has delays.
//
// All ARP entries are permanent. The kernel retries ARP only once a second, which would distort the
// measurements after a broker is plugged in again.
type Network struct {
	slot    int
	bridge  string
	net     string   // the first three numbers of the addresses
	delayer *delayer // nil without a delay

	mu      sync.Mutex
	brokers int
	losses  map[Link]int // percent of the frames
}

// Link is one direction between two brokers.
type Link struct{ From, To int }

// Both returns the links between two brokers, in both directions.
func Both(a, b int) []Link { return []Link{{a, b}, {b, a}} }

// maxBrokers is how many brokers a network can have. An interface's name has room for two digits.
const maxBrokers = 99

// NewNetwork creates the bridge and the namespaces. delays may be nil.
func NewNetwork(brokers int, delays Delays) (*Network, error) {
	slot, err := takeSlot()
	if err != nil {
		return nil, err
	}

	pid := os.Getpid()
	w := &Network{
		slot:    slot,
		bridge:  fmt.Sprintf("mr%d%c", pid, 'a'+slot),
		net:     fmt.Sprintf("10.213.%d", (pid+slot)%250),
		brokers: brokers,
		losses:  map[Link]int{},
	}
	steps := [][]string{
		{"ip", "link", "add", w.bridge, "type", "bridge"},
		{"ip", "link", "set", w.bridge, "address", hardware(Host).String()},
		{"ip", "addr", "add", w.Address(Host) + "/24", "dev", w.bridge},
		{"ip", "link", "set", w.bridge, "up"},
	}

	if delays != nil {
		device := w.bridge + "-d"
		delay, err := startDelayer(device, delays)
		if err != nil {
			return nil, errors.Join(err, w.Close())
		}

		w.delayer = delay
		steps = append(steps, []string{"ip", "link", "set", device, "master", w.bridge, "txqueuelen", strconv.Itoa(maxQueued), "up"})
	}

	for n := 1; n <= brokers; n++ {
		ns := w.namespace(n)
		steps = append(steps,
			[]string{"ip", "netns", "add", ns},
			[]string{"ip", "link", "add", ns, "type", "veth", "peer", "name", "eth0", "netns", ns},
			[]string{"ip", "-n", ns, "link", "set", "eth0", "address", hardware(n).String()},
			[]string{"ip", "-n", ns, "addr", "add", w.Address(n) + "/24", "dev", "eth0"},
			[]string{"ip", "-n", ns, "link", "set", "lo", "up"},
			[]string{"ip", "-n", ns, "link", "set", "eth0", "up"},
			[]string{"ip", "link", "set", ns, "master", w.bridge, "up"},
			[]string{"ip", "neigh", "replace", w.Address(n), "lladdr", hardware(n).String(), "nud", "permanent", "dev", w.bridge},
		)
		for other := 1; other <= brokers; other++ {
			if other != n {
				steps = append(steps, []string{"ip", "-n", ns, "neigh", "replace", w.Address(other), "lladdr", w.nextHop(other).String(), "nud", "permanent", "dev", "eth0"})
			}
		}
		steps = append(steps, []string{"ip", "-n", ns, "neigh", "replace", w.Address(Host), "lladdr", hardware(Host).String(), "nud", "permanent", "dev", "eth0"})
	}
	for _, step := range steps {
		if err := Execute("", step...); err != nil {
			return nil, errors.Join(err, w.Close())
		}
	}
	return w, nil
}

// namespace returns the name of a broker's namespace, which is also that of its veth on the host.
func (w *Network) namespace(n int) string { return fmt.Sprintf("%s-%d", w.bridge, n) }

// Address returns the IP address of a broker.
func (w *Network) Address(n int) string { return fmt.Sprintf("%s.%d", w.net, n) }

// Host stands for this process and its clients, where a broker's number is expected.
const Host = 254

// delayerNumber stands for the delayer in the same way.
const delayerNumber = 253

// hardware returns a broker's MAC address.
func hardware(n int) net.HardwareAddr { return net.HardwareAddr{0x02, 0x6d, 0x72, 0, 0, byte(n)} }

// nextHop returns the MAC address to which the other brokers send their packets for broker n.
func (w *Network) nextHop(n int) net.HardwareAddr {
	if w.delayer != nil {
		return hardware(delayerNumber)
	}
	return hardware(n)
}

// Wrap makes a command run in a broker's namespace; ip replaces itself by it.
func (w *Network) Wrap(n int, line []string) []string {
	return append([]string{"ip", "netns", "exec", w.namespace(n)}, line...)
}

// These can take the place of a percentage.
const (
	// LargeFrames drops the frames above 1,400 bytes, as a wrong MTU does.
	LargeFrames = -1
	// Connections answers each TCP packet with a reset, as a firewall that rejects does.
	Connections = -2
)

// Lose drops that many percent of the frames from one broker to another; 100 cuts
// this direction, 0 heals it.
func (w *Network) Lose(percent int, links ...Link) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	var changed []int
	for _, l := range links {
		if percent == 0 {
			delete(w.losses, l)
		} else {
			w.losses[l] = percent
		}
		if !slices.Contains(changed, l.filteredBy()) {
			changed = append(changed, l.filteredBy())
		}
	}
	for _, n := range changed {
		if err := Execute(w.rulesLocked(n), "ip", "netns", "exec", w.namespace(n), "nft", "-f", "-"); err != nil {
			return err
		}
	}
	return nil
}

// filteredBy returns the broker whose namespace has the rule for a link.
func (l Link) filteredBy() int {
	if l.To == Host {
		return l.From
	}
	return l.To
}

// rules replaces the table of a namespace. It takes the rules for input and those for output.
const rules = `table inet faults {}
delete table inet faults
table inet faults {
 chain input {
  type filter hook input priority 0;
%s }
 chain output {
  type filter hook output priority 0;
%s }
}
`

// rulesLocked returns the nftables rules of a broker's namespace.
func (w *Network) rulesLocked(n int) string {
	var input, output strings.Builder
	for l, percent := range w.losses {
		switch {
		case l.To == n:
			fmt.Fprintf(&input, "  ip saddr %s %s\n", w.Address(l.From), lossRule(percent))
		case l.filteredBy() == n:
			fmt.Fprintf(&output, "  ip daddr %s %s\n", w.Address(l.To), lossRule(percent))
		}
	}
	return fmt.Sprintf(rules, &input, &output)
}

// lossRule returns the end of the rule for a link with such a loss.
func lossRule(percent int) string {
	switch {
	case percent == LargeFrames:
		return "meta length > 1400 drop"
	case percent == Connections:
		// Resets must pass, or those of the opposite direction's rule would never arrive.
		return "tcp flags & rst == 0 reject with tcp reset"
	case percent >= 100:
		return "drop"
	default:
		return fmt.Sprintf("numgen random mod 100 < %d drop", percent)
	}
}

// Close removes everything. No process may still run in the namespaces.
func (w *Network) Close() error {
	if w.delayer != nil {
		w.delayer.close()
	}
	defer releaseSlot(w.slot)
	return removeNetwork(w.bridge, w.brokers)
}

// slots says which of this process's networks exist. A slot gives a network its names and its subnet.
var slots struct {
	sync.Mutex
	taken [26]bool
}

func takeSlot() (int, error) {
	slots.Lock()
	defer slots.Unlock()

	slot := slices.Index(slots.taken[:], false)
	if slot < 0 {
		return 0, fmt.Errorf("a process can have at most %d networks at a time", len(slots.taken))
	}

	slots.taken[slot] = true
	return slot, nil
}

func releaseSlot(slot int) {
	slots.Lock()
	defer slots.Unlock()
	slots.taken[slot] = false
}

func removeNetwork(bridge string, brokers int) error {
	names, err := namespaces()
	if err != nil {
		return err
	}
	var faults []error
	for n := 1; n <= brokers; n++ {
		if ns := fmt.Sprintf("%s-%d", bridge, n); slices.Contains(names, ns) {
			// The veth first: a namespace, and with it the veth, outlives its name for a while.
			if _, err := net.InterfaceByName(ns); err == nil {
				faults = append(faults, Execute("", "ip", "link", "del", ns))
			}
			faults = append(faults, Execute("", "ip", "netns", "del", ns))
		}
	}
	if _, err := net.InterfaceByName(bridge); err == nil {
		faults = append(faults, Execute("", "ip", "link", "del", bridge))
	}
	return errors.Join(faults...)
}

// namespaceName matches the name of a broker's namespace, and in it the bridge and the process ID.
var namespaceName = regexp.MustCompile(`^(mr(\d+)[a-z])-\d+$`)

// removeLeftoverNetworks removes the networks of dead processes.
func removeLeftoverNetworks() error {
	names, err := namespaces()
	if err != nil {
		return err
	}
	var faults []error
	for _, name := range names {
		parts := namespaceName.FindStringSubmatch(name)
		if parts == nil {
			continue
		}

		bridge, pid := parts[1], parts[2]
		if !alive(pid) {
			faults = append(faults, removeNetwork(bridge, maxBrokers))
		}
	}
	return errors.Join(faults...)
}

// namespaces returns the names of all network namespaces.
func namespaces() ([]string, error) {
	entries, err := os.ReadDir("/run/netns")
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("network namespaces: %w", err)
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, nil
}
