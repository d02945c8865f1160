package serve

import (
	"errors"
	"log/slog"
	"math"
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server"
)

// programBytes is the part of the executable that is resident under load, which the collector does
// not count. make memory prints it.
const programBytes = 46 << 20

// chooseMemory returns the bytes that a broker has by --memory and by its cgroup, or 0 for no
// limit, and which of the two says so.
func chooseMemory(flag string, fromCgroup func() (uint64, error), logger *slog.Logger) (bytes int64, source string, err error) {
	if flag == "none" {
		return 0, "--memory", nil
	}
	limit, err := fromCgroup()
	cgroup := int64(min(limit, math.MaxInt64))
	if flag != "auto" {
		if bytes, err = rules.ParseSize(flag); err != nil {
			return 0, "", app.Usagef("--memory %.40q: want a size such as 512MB or 2GiB, auto or none", flag)
		}
		if bytes < server.MinMemory {
			return 0, "", app.Usagef("--memory is %s, but a broker needs at least %s", app.ShowBytes(bytes), app.ShowBytes(server.MinMemory)).
				WithHint("give a size with its unit, such as --memory 256MB, or none for no limit")
		}
		if cgroup > 0 && bytes > cgroup {
			logger.Warn("--memory is above the cgroup's limit, at which the system kills or throttles the broker", "cgroup", app.ShowBytes(cgroup))
		}
		return bytes, "--memory", nil
	}
	switch {
	case errors.Is(err, memlimit.ErrNoLimit), errors.Is(err, memlimit.ErrNoCgroup), errors.Is(err, memlimit.ErrCgroupsNotSupported):
	case err != nil:
		logger.Info("the cgroup's memory limit cannot be read: if it has one, give it with --memory", "err", err)
	case cgroup < server.MinMemory: // an upgrade must not keep a broker that ran there from starting
		logger.Warn("the cgroup's memory limit is below the minimum, so the system may kill the broker under load: raise it",
			"cgroup", app.ShowBytes(cgroup), "minimum", app.ShowBytes(server.MinMemory))
	}
	return cgroup, "cgroup", nil
}

// limitMemory sets the broker's memory and the collector's soft limit, unless GOMEMLIMIT sets that.
func (o *serverOptions) limitMemory(logger *slog.Logger) error {
	atStart, unread := cgroupLimit()
	bytes, source, err := chooseMemory(o.memory, func() (uint64, error) { return atStart, unread }, logger)
	if err != nil {
		return err
	}

	if unread == nil || errors.Is(unread, memlimit.ErrNoLimit) {
		o.config.CgroupMemory = watchCgroup(atStart, cgroupLimit)
	}

	if bytes == 0 {
		logger.Info("no memory limit; --memory sets one")
		return nil
	}
	o.config.Memory = bytes
	if os.Getenv("GOMEMLIMIT") == "" {
		// The margin is for what is allocated during a collection, and for the buffers of sockets.
		debug.SetMemoryLimit(max(bytes/100*88-programBytes, bytes/2))
	}
	logger.Info("memory limit", "memory", app.ShowBytes(bytes), "from", source, "collector", app.ShowBytes(debug.SetMemoryLimit(-1)))
	return nil
}
