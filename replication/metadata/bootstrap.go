package metadata

import "fmt"

const (
	// MaxClusterID is the longest cluster id in bytes.
	MaxClusterID = 64
	// MaxFounders is the most brokers that may bootstrap a cluster together.
	MaxFounders = 1024
)

// A cluster that several brokers bootstrap begins with one registered broker. Whatever depends on
// the number of brokers, above all the replicas of a new topic, would be decided for one, and stay
// so. So the first broker records how many they are, and until that many have registered and vote
// in the metadata group, the cluster is bootstrapping: topics are rejected, and no broker is ready.
// Then the group's leader ends the bootstrap for good: it does not resume when brokers are down or
// leave later. Without the votes, a cluster could be ready and lose its quorum when its first
// broker dies.

// BootstrapCluster sets the cluster's id. It is the first command of the first leader. A second one
// with the same id changes nothing, and one with another id is rejected.
//
//	u32 length, cluster id | version 2: u32 founders
type BootstrapCluster struct {
	// ClusterID is the new id, 1 to MaxClusterID bytes.
	ClusterID string
	// Founders is how many brokers bootstrap the cluster, at most MaxFounders. With 0, as in
	// version 1, it waits for no broker.
	Founders uint32
}

func (*BootstrapCluster) number() number { return numberBootstrapCluster }

func (f *BootstrapCluster) fields(c *coder) {
	c.text(&f.ClusterID)
	if c.version >= 2 {
		code32(c, &f.Founders)
	}
}

func (f *BootstrapCluster) apply(d *draft) Result {
	switch {
	case f.ClusterID == "" || len(f.ClusterID) > MaxClusterID:
		return reject(Malformed, "a cluster id of %d bytes", len(f.ClusterID))
	case f.Founders > MaxFounders:
		return reject(Malformed, "%d founders, at most %d", f.Founders, MaxFounders)
	case d.cluster == "":
		d.cluster = f.ClusterID
		d.awaitFounders(f.Founders)
	case d.cluster != f.ClusterID:
		return reject(OtherCluster, "this is cluster %s, not %s", d.cluster, f.ClusterID)
	}
	return Result{}
}

// BootstrapWithout lowers the number of brokers that bootstrap waits for, when some of them will
// never come. A number that is not lower changes nothing.
//
//	u32 founders
type BootstrapWithout struct {
	// Founders is how many brokers are enough, at least 1.
	Founders uint32
}

func (*BootstrapWithout) number() number { return numberBootstrapWithout }

func (f *BootstrapWithout) fields(c *coder) { code32(c, &f.Founders) }

func (f *BootstrapWithout) apply(d *draft) Result {
	if f.Founders == 0 {
		return reject(Malformed, "a cluster founded by no broker")
	}
	d.awaitFounders(min(d.founders, f.Founders))
	return Result{}
}

// awaitFounders sets how many brokers bootstrap waits for. A single broker waits for no other.
func (d *draft) awaitFounders(count uint32) {
	if count <= 1 {
		count = 0
	}
	d.founders = count
}

// EndBootstrap ends the cluster's bootstrap. The leader of the metadata group writes it when enough
// brokers are voters, which the state machine does not see. It is rejected until enough brokers
// have registered, and changes nothing after the end. It has no fields.
type EndBootstrap struct{}

func (*EndBootstrap) number() number { return numberEndBootstrap }
func (*EndBootstrap) fields(*coder)  {}

func (*EndBootstrap) apply(d *draft) Result {
	if tableSize(d.brokers) < int(d.founders) {
		return reject(BeingFounded, "%d of %d founding brokers have joined", tableSize(d.brokers), d.founders)
	}
	d.founders = 0
	return Result{}
}

// Founders returns how many brokers bootstrap the cluster, or 0 once that has ended.
func (v *View) Founders() int { return int(v.founders) }

// Bootstrapping reports whether the cluster's bootstrap is in progress, and describes how far it
// is.
func (v *View) Bootstrapping() (progress string, founding bool) {
	if v.founders == 0 {
		return "", false
	}
	if v.BrokerCount() >= int(v.founders) {
		return fmt.Sprintf("all %d founding brokers have joined, and some wait for their vote", v.founders), true
	}
	return fmt.Sprintf("%d of %d founding brokers have joined", v.BrokerCount(), v.founders), true
}
