package tags

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Events in a DescribeCluster request asks for the cluster's events. The response has a list of Event
// in the same field, as JSON, the oldest first. It lacks the field if the cluster records none.
const Events uint32 = 10_005

// Event is something that the cluster has found or done by itself.
type Event struct {
	Time time.Time `json:"time"`
	// Kind says what sort of event it is, for scripts.
	Kind string `json:"kind"`
	// Broker is the broker that it is about.
	Broker  int32  `json:"broker"`
	Message string `json:"message"`
}

// The kinds of event, besides the states that a broker can enter.
const (
	MoveEvent  = "move"  // replicas move by themselves
	ResetEvent = "reset" // a broker sets its corrupt files aside
)

// BrokerState is the cluster's verdict on a broker.
type BrokerState string

// The states of a broker.
const (
	Fit      BrokerState = "fit"
	Impaired BrokerState = "impaired" // it runs, but far worse than the others
	Down     BrokerState = "down"
	Gone     BrokerState = "gone" // it has been down for so long that its replicas are replaced
)

// Valid reports whether s is one of the states.
func (s BrokerState) Valid() bool { return s == Fit || s == Impaired || s == Down || s == Gone }

// Condition is the state of one broker, as the broker that was asked sees it.
type Condition struct {
	Node  int32       `json:"node"`
	State BrokerState `json:"state"`
	// Since is about when it became impaired or went down.
	Since time.Time `json:"since,omitzero"`

	// Reason says why it is impaired, and Detail is the same in words.
	Reason Impairment `json:"reason,omitempty"`
	Detail string     `json:"detail,omitempty"`
	// FitIn is how much longer it stays impaired once the cause has ended, and otherwise 0.
	FitIn time.Duration `json:"fit_in_ns,omitempty"`
	// Avoided says that the cluster keeps work away from it.
	Avoided bool `json:"avoided,omitempty"`

	// Replaced says that it is gone and holds nothing, and that the metadata does not miss its vote.
	Replaced bool `json:"replaced,omitempty"`
}

// CannotWrite reports whether the broker's disk is full or hangs. Its idle replicas still look in sync,
// but would store no further record, so they count toward no majority.
func (c Condition) CannotWrite() bool {
	return c.FitIn == 0 && (c.Reason == FullDisk || c.Reason == HungDisk)
}

// Summary says in one line what is wrong with the broker, and what the cluster does about it.
func (c Condition) Summary() string {
	switch {
	case c.State == Impaired:
		return c.impairment()
	case c.Replaced:
		return "it is gone, and its replicas were replaced"
	case c.State == Gone:
		return fmt.Sprintf("it is gone; its replicas are replaced where a partition has a leader, "+
			"and another broker's volume stays below %.0f%% with them", 100*HighWater)
	case c.State == Down:
		return "it is down"
	}
	return "it is fit again"
}

// impairment is Summary for an impaired broker.
func (c Condition) impairment() string {
	text := "it is impaired: " + c.Detail
	if c.FitIn > 0 {
		text = fmt.Sprintf("it is recovering (%s), and stays impaired for another %v", c.Reason, c.FitIn.Round(time.Second))
	}
	if !c.Avoided {
		return text + "; it may still lead"
	}
	return text + "; others lead in its place where they can"
}

// WarningsOf returns a warning for each broker that is impaired or gone.
func WarningsOf(conditions []Condition) (all []Warning) {
	for _, c := range conditions {
		if w, found := c.warning(); found {
			all = append(all, w)
		}
	}
	return all
}

// warning returns the warning for a broker that is impaired or gone.
func (c Condition) warning() (_ Warning, found bool) {
	w := Warning{About: &c.Node, Since: c.Since, Message: c.Summary()}
	switch c.State {
	case Impaired:
		w.Name = ImpairedWarning
	case Gone:
		w.Name = GoneWarning
	default:
		return Warning{}, false
	}
	return w.WithRemedy(c.remedy()), true
}

// remedy says what to do about a broker that is impaired or gone.
func (c Condition) remedy() Remedy {
	switch {
	case c.State == Impaired && c.FitIn > 0:
		return Wait("that time is over")
	case c.State == Impaired:
		return c.Reason.Remedy()
	case c.Replaced:
		return StartBrokers(c.Node).Or(IfGoneForGood, Decommission(c.Node))
	}
	return StartBrokers(c.Node).
		Or(IfDiskLost, StartOnEmptyDisks(c.Node)).
		Or(IfGoneForGood, Decommission(c.Node)).
		Or("too few brokers are left for that", AddBroker())
}

// Decommission returns the remedy to remove a broker from the cluster.
func Decommission(broker int32) Remedy {
	return Run("remove it", Millrace("cluster", "decommission", fmt.Sprint(broker)))
}

// ClearsHealthy reports whether a cluster with this warning is not healthy.
func (w Warning) ClearsHealthy() bool {
	switch w.Name {
	case ImpairedWarning, OwnFilesWarning, LimitReached, KeyIndexWarning:
		return true
	case ArchiveWarning:
		return w.Failure // Tiered records cannot be read.
	}
	return false
}

// Problem is a warning, with the broker that it is about.
type Problem struct {
	Broker int32 `json:"broker"`
	Warning
}

// Problems is the one list that the warnings of all brokers make.
type Problems []Problem

// Add appends the warnings of a broker, except those that another broker has given already, and returns
// what it has added.
func (p *Problems) Add(reporter int32, warnings []Warning) (added Problems) {
	before := len(*p)
	for _, w := range warnings {
		if w.About == nil {
			*p = append(*p, Problem{reporter, w})
			continue
		}

		about := *w.About
		w.About = nil
		listed := slices.ContainsFunc(*p, func(other Problem) bool { return other.Broker == about && other.Name == w.Name })
		if !listed {
			*p = append(*p, Problem{about, w})
		}
	}
	return (*p)[before:]
}

// The names of the warnings about what the cluster does by itself.
const (
	ImpairedWarning       = "impaired"
	GoneWarning           = "gone"
	PlacementWarning      = "placement"
	OwnFilesWarning       = "own_files"
	QuarantineWarning     = "quarantine"
	SlowMoveWarning       = "slow_move"
	StoppedReplicaWarning = "stopped_replica"
	// DegradedWarning says that a broker is sick but not impaired, because most brokers are no better.
	DegradedWarning = "degraded"
	// BlockedFileWarning says that a broker cannot open a file that may be intact, as for lack of permission.
	BlockedFileWarning = "blocked_file"
)

// The names of the warnings about a process that has a broker's node id, and is kept out.
const (
	CopiedBrokerWarning = "copied_broker"
	NodeIDTakenWarning  = "node_id_taken"
	EmptyDiskWarning    = "empty_disk"
	OldDiskWarning      = "old_disk"
	OtherHistoryWarning = "other_history"
)

// Impairment is a reason for which a broker is impaired.
type Impairment string

// The reasons.
const (
	HungDisk           Impairment = "hung_disk"
	FullDisk           Impairment = "full_disk"
	SlowDisk           Impairment = "slow_disk"
	Stalled            Impairment = "stalled"
	BrokenLink         Impairment = "broken_link"
	Flapping           Impairment = "flapping"
	WrongClock         Impairment = "wrong_clock"
	ExpiredCertificate Impairment = "expired_certificate"
	FailingDisk        Impairment = "failing_disk"
	NoDescriptors      Impairment = "no_descriptors"
)

// texts returns what is wrong with the broker, and what an operator should do.
func (i Impairment) texts() (wrong string, remedy Remedy) {
	switch i {
	case HungDisk:
		return "its disk hangs", Fix(CauseFailingDisk, "check the device and the kernel's log")
	case FailingDisk:
		return "reads from its disk fail", Fix(CauseFailingDisk, "check the device and the kernel's log")
	case NoDescriptors:
		return "it has no file descriptors for new clients", Fix(CauseFileLimit, "raise the limit (ulimit -n, LimitNOFILE), or find the client that leaks connections")
	case FullDisk:
		return "its disk is full", Fix(CauseDiskSpace, "free space on its volume").Or("", AddBroker())
	case SlowDisk:
		return "its disk is slow", Fix(CauseSlowDisk, "check the device, its limits and what else uses it")
	case Stalled:
		return "its process stalls", Fix(CauseOverload, "check its processor quota, its memory and the load of its machine")
	case BrokenLink:
		// A probe waits behind the records on its connection, so a full link fails it as a broken one does.
		return "records do not pass in time between it and another broker", Fix(CauseLink,
			"check firewalls, routes, names and the MTU at both ends; "+
				"but if the bytes left to copy are falling, the link is only full, so wait or give it more bandwidth")
	case Flapping:
		return "it keeps crashing or falling silent", Fix(CauseCrashes, "look for the cause in its log and in the kernel's")
	case WrongClock:
		return "its clock differs from the majority's", Fix(CauseClock, "synchronize its machine with NTP")
	case ExpiredCertificate:
		return "its certificate has expired", Fix(CauseCertificate, "replace the certificate; the broker reloads it without a restart")
	}
	return string(i), Fix(CauseUnknown, "see its log")
}

// Describe says what is wrong with the broker.
func (i Impairment) Describe() string {
	wrong, _ := i.texts()
	return wrong
}

// Remedy says what an operator should do.
func (i Impairment) Remedy() Remedy {
	_, remedy := i.texts()
	return remedy
}

// NameBrokers returns words such as "broker 1" or "brokers 1, 2".
func NameBrokers[ID ~int32](ids []ID) string {
	if len(ids) == 1 {
		return fmt.Sprint("broker ", ids[0])
	}

	var numbers []string
	for _, id := range ids {
		numbers = append(numbers, fmt.Sprint(id))
	}
	return "brokers " + strings.Join(numbers, ", ")
}
