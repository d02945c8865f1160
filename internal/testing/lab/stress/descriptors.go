package stress

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/timeutil"
)

// fewFiles is the broker's limit of open files, and how many connections each of its ports gets.
const fewFiles = 512

// acceptLimit is how long a login may take until the broker counts as accepting no more.
const acceptLimit = 5 * time.Second

func withFewFiles(_ int, line []string) []string {
	return append([]string{"sh", "-c", fmt.Sprintf(`ulimit -n %d && exec "$@"`, fewFiles), "sh"}, line...)
}

// descriptors floods all three ports of a broker while it keeps rolling segments.
func descriptors(ctx context.Context, _ options, c *localcluster.Cluster) error {
	return underLoad(ctx, c, func(checkGaps func() error) error {
		var flood crowd
		defer flood.leave()
		// Strangers give way to new connections, so only clients that log in can use them up.
		for full := !c.Secure(); !full && len(flood.conns) < fewFiles; {
			waiting, cancel := context.WithTimeout(ctx, acceptLimit)
			full = flood.add(waiting, c.Addrs()[0], behavior{reaches: loggedIn}, c.Admin()) != nil
			cancel()
		}
		for _, address := range []string{c.Addrs()[0], c.HTTPAddr(1), c.RPCAddr(1)} {
			if err := flood.arrive(ctx, address, fewFiles, behavior{}, localcluster.Login{}); err != nil {
				return err
			}
		}
		most := 0
		for i := 0; i < 50 && timeutil.Sleep(ctx, 100*time.Millisecond); i++ {
			files, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", c.Pid(1)))
			if err != nil {
				return fmt.Errorf("count the broker's files: %w", err)
			}
			most = max(most, len(files))
		}
		if err := checkGaps(); err != nil {
			return fmt.Errorf("with %d connections: %w", len(flood.conns), err)
		}
		fmt.Printf("at most %d of %d descriptors were in use\n", most, fewFiles)
		log, err := os.ReadFile(c.LogFile(1))
		if most >= fewFiles || !strings.Contains(string(log), "descriptors are running out") {
			return errors.Join(err, errors.New("the broker has to keep descriptors for its files, and to say that clients wait"))
		}
		return nil
	})
}
