package story

// UseSecurity comes before Begin. The brokers then have the files of millrace security init: TLS on
// all ports, a login, and ACLs. Clients log in as a user whom ACLs allow everything.
const UseSecurity Kind = "use TLS, logins and ACLs"

// The steps that secure a running cluster. Its files must be in the folder "security".
const (
	// UseFile takes effect at the next start. The file replaces all flags but --memory, as the manual says.
	UseFile    Kind = `give brokers {brokers} only their file "{text}"`
	UseProfile Kind = `have the operator use the profile "{text}"`
	// LogInClients leaves the clients that run as they are. MoveLoads closes the connections of the loads and
	// of the player, which then come back with a login.
	LogInClients Kind = `have new clients log in as "{text}"`
	MoveLoads    Kind = `move the loads to the login of "{text}"`
	// FollowSuggestions runs the commands of acl suggest that are for one user.
	FollowSuggestions Kind = `add the ACLs that are suggested for "{text}"`
	// Interrupt kills some broker at about the time at which the command takes effect, and starts it again
	// once the loads have gone on. If the command has failed, it is repeated then.
	Interrupt Kind = `run "{text}" while a broker is killed`
)

// SecurityKinds lists the kinds of this file. No seed draws them.
var SecurityKinds = []Kind{UseSecurity, UseFile, UseProfile, LogInClients, MoveLoads, FollowSuggestions, Interrupt}
