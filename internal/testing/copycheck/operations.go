package copycheck

// An area is a group of operations. A seed uses some areas, and leaves the others out.
type area int

const (
	changes area = iota
	backups
	mirrors
)

// A condition reports whether a step is possible in a situation.
type condition func(*situation, step) bool

// An operation is something that a user does.
type operation struct {
	name      string
	arguments string // the fields of a step that it uses
	area      area
	// weight is how often it is tried. With 0 it only opens or ends a story.
	weight int

	needs  []condition
	effect func(*situation, step) // nil if it leaves the situation as it is
	run    func(*run, step) error
}

var operations = []*operation{
	{name: "start", arguments: "n", run: (*run).start},

	{name: "create", arguments: "topic n", area: changes, weight: 4, run: (*run).create,
		needs: []condition{topicIsFree}, effect: addsTopic},
	{name: "delete", arguments: "topic n store", area: changes, weight: 4, run: (*run).deleteByCommand,
		needs: []condition{topicExists, anotherTopic}, effect: deletesTopic},
	{name: "delete-by-client", arguments: "topic n store", area: changes, weight: 4, run: (*run).deleteByClient,
		needs: []condition{topicExists, anotherTopic}, effect: deletesTopic},
	{name: "undelete", arguments: "topic n store", area: changes, weight: 20, run: (*run).undelete,
		needs: []condition{wasDeleted, topicIsFree}, effect: addsTopic},
	{name: "add-partition", arguments: "topic", area: changes, weight: 1, run: (*run).addPartition,
		needs: []condition{topicExists}},
	{name: "trim", arguments: "topic n", area: changes, weight: 6, run: (*run).trim,
		needs: []condition{topicExists}},
	{name: "erase", arguments: "topic n", area: changes, weight: 6, run: (*run).erase,
		needs: []condition{topicExists}},
	{name: "configure", arguments: "topic n", area: changes, weight: 3, run: (*run).configure,
		needs: []condition{topicExists}},
	{name: "stop-clients", arguments: "topic", area: changes, weight: 2, run: (*run).stopClients,
		needs: []condition{topicExists}},
	{name: "start-clients", arguments: "topic", area: changes, weight: 3, run: (*run).startClients,
		needs: []condition{topicExists}},
	{name: "rewind", arguments: "topic n", area: changes, weight: 4, run: (*run).rewind,
		needs: []condition{topicExists}},
	{name: "delete-group", arguments: "topic", area: changes, weight: 2, run: (*run).deleteGroup,
		needs: []condition{topicExists}},
	{name: "restart-broker", arguments: "n", area: changes, weight: 1, run: (*run).restartBroker},
	{name: "change-acl", arguments: "n", area: changes, weight: 3, run: (*run).changeACL},
	{name: "change-quota", arguments: "n", area: changes, weight: 2, run: (*run).changeQuota},
	{name: "register-schema", arguments: "topic", area: changes, weight: 3, run: (*run).registerSchema},
	{name: "delete-schema", arguments: "topic n", area: changes, weight: 3, run: (*run).deleteSchema},

	{name: "backup", arguments: "n store", area: backups, weight: 3, run: (*run).backup,
		effect: takesSnapshot},
	{name: "sync", arguments: "n store", area: backups, weight: 2, run: (*run).sync,
		effect: takesSnapshot},
	{name: "restore-cluster", arguments: "n store", area: backups, weight: 2, run: (*run).restoreCluster,
		needs: []condition{hasSnapshot}},
	{name: "restore-topic", arguments: "topic n store", area: backups, weight: 12, run: (*run).restoreTopic,
		needs: []condition{inSnapshot, topicIsFree}, effect: addsTopic},
	{name: "restore-as", arguments: "topic as n store", area: backups, weight: 10, run: (*run).restoreAs,
		needs: []condition{inSnapshot, newNameIsFree}, effect: addsNewName},
	{name: "undelete-as", arguments: "topic as n store", area: backups, weight: 8, run: (*run).undeleteAs,
		needs: []condition{wasDeleted, newNameIsFree}, effect: addsNewName},

	{name: "start-mirror", area: mirrors, weight: 5, run: (*run).startMirror,
		needs: []condition{noMirrorRuns}, effect: startsMirror},
	{name: "stop-mirror", arguments: "n", area: mirrors, weight: 5, run: (*run).stopMirror,
		needs: []condition{mirrorRuns}, effect: stopsMirror},
	{name: "catch-up", area: mirrors, weight: 3, run: (*run).catchUp,
		needs: []condition{mirrorRuns}},
	{name: "status", area: mirrors, weight: 4, run: (*run).status,
		needs: []condition{mirrorHasRun}},
	{name: "verify", area: mirrors, weight: 2, run: (*run).verify,
		needs: []condition{mirrorHasRun}},
	{name: "promote", area: mirrors, run: (*run).promote,
		needs: []condition{mirrorHasRun}, effect: promotesMirror},
	{name: "fail-over", area: mirrors, run: (*run).failOver,
		needs: []condition{mirrorHasRun}, effect: promotesMirror},
}

// operationNamed returns nil if there is no such operation.
func operationNamed(name string) *operation {
	for _, o := range operations {
		if o.name == name {
			return o
		}
	}
	return nil
}
