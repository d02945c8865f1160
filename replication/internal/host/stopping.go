package host

import (
	"context"
	"log/slog"

	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/syncutil"
	"github.com/millrace/millrace/replication/transport"
)

const (
	// handOversAtOnce is how many partitions a broker that stops hands over at a time.
	// Each is without a leader for as long as its election takes, and those that begin
	// together wait for the same disks and processors.
	handOversAtOnce = 4
	// handOverRounds is how many times in a row that may be, about: a broker that leads
	// thousands hands over more at a time, and is done in a second or two all the same.
	handOverRounds = 64
)

// HandOverAll moves the leadership of every partition to another broker (HandOver), as
// far as that works until ctx ends, and is the begin of a stop: from now on this node
// takes no leadership over, of a partition or the metadata group, and stands for no
// election in a partition. The others may balance leaders in that very moment, and what
// they gave it would be without a leader when it is gone. Called again it tries again.
func (h *Host) HandOverAll(ctx context.Context) {
	for _, method := range []transport.Method{transport.MethodRaftHandOver, transport.MethodRaftTimeoutNow} {
		h.mux.Handle(method, func(r *transport.Request) { r.ReplyError(replica.TransferRejection(replica.ErrStopping)) })
	}
	level := slog.LevelWarn
	if h.leaving.Swap(true) {
		level = slog.LevelDebug // it was said before
	}
	var led []*replica.Replica
	for _, p := range h.All() {
		p.Retire()
		if len(p.Assignment()) > 1 && p.Leadership().Leader {
			led = append(led, p)
		}
	}
	syncutil.ParallelUpTo(handOvers(len(led)), led, func(p *replica.Replica) error {
		err := h.HandOver(ctx, p)
		if err != nil {
			h.logger.Log(ctx, level, "leadership stays until the stop", "topic", p.Topic(), "partition", p.ID().Partition, "err", err)
		}
		return err
	})
}

// handOvers is how many partitions are handed over at a time, of so many.
func handOvers(led int) int { return max(handOversAtOnce, led/handOverRounds) }
