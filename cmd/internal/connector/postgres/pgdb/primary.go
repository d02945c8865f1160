package pgdb

import (
	"context"
	"net"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"
)

// primarySearch lets a URL with several addresses follow a failover. pgx tries them in turn, and the search
// keeps it from returning to those that are ruled out. It lasts as long as one [DB].
type primarySearch struct {
	dialAny pgconn.DialFunc

	mu       sync.Mutex
	tried    []string // since the primary was last found
	current  string
	ruledOut map[string]error // the reason for each address
}

// requirePrimary makes a configuration and its copies connect only to a primary.
func requirePrimary(config *pgconn.Config) {
	search := &primarySearch{dialAny: config.DialFunc, ruledOut: map[string]error{}}
	config.DialFunc = search.dial
	config.ValidateConnect = search.validate
}

// dial connects to an address, unless that is ruled out.
func (s *primarySearch) dial(ctx context.Context, network, address string) (net.Conn, error) {
	s.mu.Lock()
	s.current = address
	s.tried = append(s.tried, address)
	reason := s.ruledOut[address]
	s.mu.Unlock()

	if reason != nil {
		return nil, reason
	}
	return s.dialAny(ctx, network, address)
}

// validate accepts the connection to the current address if that is a primary.
func (s *primarySearch) validate(_ context.Context, conn *pgconn.PgConn) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	if conn.ParameterStatus("in_hot_standby") == "on" {
		// pgx would log in again without TLS, and a refusal of that would hide the cause.
		s.ruledOut[s.current] = errStandby
		return errStandby
	}

	// Each further connection would wait for a silent server again.
	for _, address := range s.tried {
		if address != s.current {
			s.ruledOut[address] = errNotPrimary
		}
	}
	s.tried = nil
	return nil
}
