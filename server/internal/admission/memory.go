package admission

import "errors"

// Allowance is the size in bytes up to which a decoded request or a response needs no claim.
const Allowance = 8 << 10

// Reasons to close a connection.
var (
	// ErrStalled is for the caller to report when ShouldEvict has returned true.
	ErrStalled = errors.New("the client made no progress while others waited for the memory that it held (millrace.request.memory.bytes)")
	// ErrDraining ends the waits of a connection after [Account.Drain].
	ErrDraining = errors.New("the broker is stopping")

	errNoMemory = errors.New("slow clients hold it (millrace.request.memory.bytes)")
)

// Pool is the part of the memory that is set aside for one kind of message.
type Pool int

// The pools.
const (
	ProducePool  Pool = iota // Produce requests
	ControlPool              // all other requests
	ResponsePool             // all responses
	numPools
)

// tier selects one of a pool's two budgets; see [Account.tier].
type tier int

const (
	trusted tier = iota
	untrusted
	numTiers
)

// sixteenths is the share of each budget. The remaining sixteenth is for recompression.
var sixteenths = [numPools][numTiers]int64{ProducePool: {5, 2}, ControlPool: {2, 1}, ResponsePool: {3, 2}}

// Memory is what all client connections of a broker may hold together. It is safe for concurrent
// use: each budget has its own lock, and no two are held at once.
type Memory struct {
	budgets       [numPools][numTiers]budget
	recompression RecompressionBudget
	pacingGate    budget // a LIFO queue with room for one; see passGate
	fileRangeCost int64  // constant
}

// New divides size bytes into pools, for a broker that may keep openSegments sealed segments open.
func New(size int64, openSegments int) *Memory {
	m := &Memory{pacingGate: budget{size: 8, alwaysLIFO: true}}
	m.recompression.budget.size = size / 16
	for pool, shares := range sixteenths {
		for t, share := range shares {
			b := &m.budgets[pool][t]
			b.size, b.alwaysLIFO = size/16*share, tier(t) == untrusted
		}
	}
	responses := &m.budgets[ResponsePool]
	m.fileRangeCost = max(Allowance+1, (responses[trusted].size+responses[untrusted].size)/int64(openSegments))
	return m
}

// FileRangeCost returns how many bytes to claim for a range of a segment file in a response. The
// range takes no memory but keeps its segment open. At this cost, responses cannot keep more
// segments open than the broker may.
func (m *Memory) FileRangeCost() int64 { return m.fileRangeCost }

// Recompression returns the budget for batches that grow when the broker recompresses them.
func (m *Memory) Recompression() *RecompressionBudget { return &m.recompression }

// InUse returns the bytes that are reserved now.
func (m *Memory) InUse() (sum int64) {
	for pool := range numPools {
		for t := range numTiers {
			sum += m.budgets[pool][t].inUse()
		}
	}
	return sum + m.recompression.budget.inUse()
}

// ShouldEvict reports whether a stalled connection must give way because others wait for a budget
// of which it holds a part. If so, that budget turns LIFO for a while, so the caller must ask only
// about connections that are stalled.
func (m *Memory) ShouldEvict(a *Account) bool { return m.shouldEvict(a, nil) }

// shouldEvict is ShouldEvict over all budgets but except, which may be nil.
func (m *Memory) shouldEvict(a *Account, except *budget) bool {
	for pool := range numPools {
		for t := range numTiers {
			if b := &m.budgets[pool][t]; b != except && a.held[pool][t].Load() > 0 && b.shouldEvict() {
				return true
			}
		}
	}
	return false
}
