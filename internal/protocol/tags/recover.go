package tags

// RecoverElection is the election type of an ElectLeaders request that has the field Recover.
const RecoverElection int8 = 100

// Recover holds a RecoverRequest in an ElectLeaders request, and a server.RecoverReport in the
// partition of its response, both as JSON.
const Recover uint32 = 10_000

// RecoverRequest holds the operator's decisions. It names brokers by id.
type RecoverRequest struct {
	// AcceptDataLoss starts the recovery. Without it the broker only reports.
	AcceptDataLoss bool `json:"accept_data_loss"`
	// From is the broker whose log is kept, or -1 for the longest log.
	From int32 `json:"from"`
	// Gone lists the brokers whose replicas, according to the operator, no process runs.
	Gone []int32 `json:"gone"`
}
