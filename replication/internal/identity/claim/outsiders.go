package claim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
)

// Outsider is a process that tries to take part in the cluster, and is kept out.
type Outsider struct {
	// Node is the id that the process claims.
	Node metadata.NodeID
	// Kind says why it is kept out.
	Kind State
	// Text says what is wrong, and Hint what to do. Each is one line.
	Text, Hint string
	// Remedy is what Hint is made from.
	Remedy *tags.Remedy
}

// About returns the broker of this cluster that the process claims to be, or nil if it is of another.
func (s Outsider) About() *int32 {
	if s.Kind == OtherCluster {
		return nil
	}
	return new(int32(s.Node))
}

const (
	// outsiderMemory is how long a process stays an outsider after its last attempt. One that waits tries
	// again within about a second.
	outsiderMemory = 5 * time.Second
	// maxOutsiders bounds the list, since any host may claim any node id.
	maxOutsiders = 32
	// maxShownAddress bounds the bytes of an address that are shown.
	maxShownAddress = 255
)

// outsiderList holds the processes that were kept out lately. The zero value is ready, and all methods
// may be called concurrently.
type outsiderList struct {
	mu   sync.Mutex
	seen map[outsiderKey]attempt
}

type outsiderKey struct {
	node metadata.NodeID
	kind State
}

type attempt struct {
	address string
	at      time.Time
}

// note records an attempt of a process at an address, and reports whether that outsider is new.
func (l *outsiderList) note(node metadata.NodeID, kind State, address string) (isNew bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.expireLocked()
	if l.seen == nil {
		l.seen = map[outsiderKey]attempt{}
	}

	key := outsiderKey{node, kind}
	_, known := l.seen[key]
	if !known && len(l.seen) >= maxOutsiders {
		return false
	}

	l.seen[key] = attempt{address[:min(len(address), maxShownAddress)], time.Now()}
	return !known
}

// forget drops what is known against a node id, except for second processes beside its owner.
func (l *outsiderList) forget(node metadata.NodeID) {
	l.mu.Lock()
	defer l.mu.Unlock()

	maps.DeleteFunc(l.seen, func(key outsiderKey, _ attempt) bool { return key.node == node && !key.kind.Final() })
}

// forgetSecond drops the note that the process at an address has a taken id. That process has been
// restarted, and may be the owner now.
func (l *outsiderList) forgetSecond(node metadata.NodeID, address string) {
	l.mu.Lock()
	defer l.mu.Unlock()

	key := outsiderKey{node, IDTaken}
	if l.seen[key].address == address {
		delete(l.seen, key)
	}
}

func (l *outsiderList) expireLocked() {
	maps.DeleteFunc(l.seen, func(_ outsiderKey, a attempt) bool { return time.Since(a.at) > outsiderMemory })
}

// current returns the last attempt of each outsider.
func (l *outsiderList) current() map[outsiderKey]attempt {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.expireLocked()
	return maps.Clone(l.seen)
}

// describeOutsider words an outsider for an operator. owner is the state of the broker whose id it claims.
func describeOutsider(key outsiderKey, address string, owner ownerState) Outsider {
	s := Outsider{Node: key.node, Kind: key.kind}
	var remedy tags.Remedy

	isSecond := key.kind.Final()
	if isSecond && owner == ownerAway {
		return describeSuccessor(key, address)
	}

	switch key.kind {
	case Copy:
		s.Text = fmt.Sprintf("a second process on %s runs on a copy of broker %d's data folder, and is kept out", address, key.node)
		remedy = tags.StopProcess(address).WithNote(rehearsalAdvice)

	case IDTaken:
		s.Text = fmt.Sprintf("the broker at %s waits, because another disk has its node id %d", address, key.node)
		remedy = tags.StopProcess(address).
			WithNote("start it with another --node-id and an empty --data-dir; if it is to have that id, stop the other one first")

	case EmptyDisk:
		s.Text = fmt.Sprintf("broker %d at %s has started on an empty data folder, and cannot join while the metadata has no leader", key.node, address)
		mount := tags.Fix(tags.CauseVolume, "stop all such brokers, mount those, and start them again").OnlyIf("volumes are not mounted")
		remedy = mount.Or("a majority of the disks is lost", tags.Run("see how to go on", tags.Millrace("debug", "recover-metadata", "--help")))

	case OldCopy:
		s.Text = fmt.Sprintf("broker %d on %s runs on an old copy of its disk, and is kept out", key.node, address)
		remedy = tags.RestartBroker(int32(key.node)).WithNote("it joins as an empty broker when it starts while the others have a majority; its log says more")
		if owner == ownerUnknown {
			// The metadata has no leader that could admit it as an empty broker.
			accept := tags.Millrace("debug", "accept-restore", tags.DataDir).OnStopped(int32(key.node)).Asking()
			remedy = tags.Run("accept its disk", accept).OnlyIf("the other disks were restored too, or there is only one other broker")
		}

	case OtherHistory:
		s.Text = fmt.Sprintf("broker %d on %s has another history, because a disk was restored or copied: "+
			"it is kept out, and may have the only copy of acknowledged records", key.node, address)
		reset := tags.Run("let it join", tags.ResetBroker(int32(key.node), tags.DataDir)).
			WithNote("it keeps its replicas in quarantine/, where millrace debug dump-log reads them")
		remedy = reset.OnlyIf("it is the cluster's own broker").Or("it belongs to a rehearsal", tags.StopProcess(address))

	case OtherCluster:
		s.Text = address + " is where a broker of this cluster should be, or takes this broker for one of its own"
		remedy = tags.Fix(tags.CauseVolume, TwoClustersAdvice)
	}

	s.Remedy = &remedy
	s.Hint = remedy.String()
	return s
}

// describeSuccessor words a process that has yielded to a broker which is down by now.
func describeSuccessor(key outsiderKey, address string) Outsider {
	restart := tags.RestartBroker(int32(key.node))
	restart.Address = address
	remedy := restart.OnlyIf("that process is to take its place").Or("", tags.StartBrokers(int32(key.node)))

	return Outsider{
		Node: key.node, Kind: key.kind, Hint: remedy.String(), Remedy: &remedy,
		Text: fmt.Sprintf("it is down, and the process at %s that has its node id waits for good, because it started while broker %d still ran",
			address, key.node),
	}
}

// These say what an operator does about a copy, a node id that is taken, and two clusters that have met.
const (
	rehearsalAdvice   = "to rehearse a recovery, restore a backup into a new cluster, or start the copies where they cannot reach the running brokers"
	IDTakenAdvice     = "give this broker another --node-id and an empty --data-dir; if it is to have that id, stop the other one and start this one again"
	TwoClustersAdvice = "check that each broker has its volume mounted, since brokers on empty folders may have founded a second cluster; " +
		"otherwise correct the addresses or --join; a folder never changes its cluster, so to join the other one, " +
		"save its records (millrace backup) and start on an empty --data-dir"
)

// otherHistoryReason tells a broker with another history why it is kept out. dir is its data directory.
func otherHistoryReason(evidence, dir string) string {
	return fmt.Sprintf("the cluster works without what this broker remembers (%s), so this broker may have the only copy of acknowledged records; %s",
		evidence, keepRecordsAdvice(dir))
}

// keepRecordsAdvice says how a broker with another history joins. dir is its data directory.
func keepRecordsAdvice(dir string) string {
	return fmt.Sprintf("stop the broker and run: millrace debug reset-node %s --accept-data-loss; it then joins, "+
		"and keeps its replicas in quarantine/, where millrace debug dump-log reads them", dir)
}

// noteNewcomer records a process without a cluster, if its hello shows that it cannot join.
func (g *Guard) noteNewcomer(peer transport.Peer, theirs Hello) {
	if theirs.Doubt == IDTaken {
		g.outsiders.note(peer.Node, IDTaken, theirs.Address)
		return
	}
	g.outsiders.forgetSecond(peer.Node, theirs.Address)

	owner, registered := g.config.View().Broker(peer.Node)
	isEmptyDisk := peer.Cluster == "" && registered && owner.Incarnation != peer.Incarnation
	if isEmptyDisk && g.config.Leaderless() {
		g.outsiders.note(peer.Node, EmptyDisk, theirs.Address)
	}
}

// Outsiders returns the processes that this node has kept out in the last seconds, by node id.
func (g *Guard) Outsiders() []Outsider {
	var all []Outsider
	for key, last := range g.outsiders.current() {
		all = append(all, describeOutsider(key, last.address, g.ownerOf(key.node)))
	}
	slices.SortFunc(all, func(a, b Outsider) int { return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Kind, b.Kind)) })
	return all
}
