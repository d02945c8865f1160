//go:build linux

package chaos

import (
	"context"
	"time"
)

// combinedLasts is the period in which one needless election is allowed.
const combinedLasts = 10 * time.Minute

// combinedFaults plays N6, D17 and the single core of T5 together, for the whole period that the
// promise covers. Those scenarios last seconds, and would miss an election that comes once in
// minutes.
func combinedFaults(ctx context.Context, s *testbed) error {
	return s.keepsLeaders(ctx, "network, disks and processor were slow", func() error {
		if err := s.shareOneCore(); err != nil {
			return err
		}
		for _, p := range s.proxies {
			p.Set(farAway)
		}
		return s.slowSyncs(ctx, combinedLasts)
	})
}
