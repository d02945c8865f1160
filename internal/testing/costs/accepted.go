package costs

// AcceptedAgainst is the release that the accepted growths are relative to. A later one has them all, and so
// empties the list.
const AcceptedAgainst = "0.6.0"

// count is one figure of one load.
type count struct {
	load   string
	figure Figure
}

// accepted has the counts that were raised on purpose, each with its factor.
var accepted = map[count]float64{
	// Each call of a handler has a context that follows what the handler sends.
	{"Run", ClientAllocations}: 1.4,

	// A subscription begins with small fetches, so that a reader of one record does not fetch megabytes.
	{"Run", Requests}:             1.3,
	{"consume", Requests}:         1.3,
	{"consume -f json", Requests}: 1.3,
	{"tiered consume", Requests}:  1.3,
}
