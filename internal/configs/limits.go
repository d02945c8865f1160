package configs

import "time"

// Limits bound what all clients together may keep at a broker's coordinators, and for how long. One
// application can use them up for all, so each can be altered while the broker runs.
type Limits struct {
	Groups, CommittedOffsets int
	MemberBytes              int64
	OffsetRetention          time.Duration // 0 for no limit
	ShareSessions            int

	TransactionalIDs, OpenTransactions int
	TransactionPartitions              int           // of one transaction
	TransactionTimeout                 time.Duration // the longest that a producer may ask for
	IDExpiration                       time.Duration // of an idle transactional id
}

// Limits returns the limits in force. The caller must not change them.
func (l *Live) Limits() *Limits { return &l.Broker().limits }

func (s *Broker) parseLimits() Limits {
	return Limits{
		Groups:                int(s.Number("millrace.max.groups")),
		CommittedOffsets:      int(s.Number("millrace.max.committed.offsets")),
		MemberBytes:           s.Number("millrace.group.memory.bytes"),
		OffsetRetention:       time.Duration(max(s.Number("offsets.retention.minutes"), 0)) * time.Minute,
		ShareSessions:         int(s.Number("group.share.max.share.sessions")),
		TransactionalIDs:      int(s.Number("millrace.max.transactional.ids")),
		OpenTransactions:      int(s.Number("millrace.max.open.transactions")),
		TransactionPartitions: int(s.Number("millrace.transaction.max.partitions")),
		TransactionTimeout:    s.duration("transaction.max.timeout.ms"),
		IDExpiration:          s.duration("transactional.id.expiration.ms"),
	}
}
