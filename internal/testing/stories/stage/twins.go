package stage

// Twins are second processes with the node id of a broker. Each has a directory and addresses of its own.
type Twins interface {
	// StartTwin starts one, and does not wait until it serves.
	StartTwin(Twin) error
	TwinStatus(id int) Status
	// KillTwins ends all of them.
	KillTwins() error
}

// Twin is how a twin is started.
type Twin struct {
	ID       int
	Join     []string
	Settings map[string]string
	// HasCopy gives it the copy of its broker's data directory. Otherwise it has an empty one.
	HasCopy bool
	// IsStranger makes it the only broker of another cluster, at the RPC address of a broker that is stopped.
	// If the cluster is secure, the stranger's has another CA.
	IsStranger bool
}

// Status is what a process shows since its last start.
type Status struct {
	Log string
	// IsReady is set once it has served clients.
	IsRunning, IsReady bool
}
