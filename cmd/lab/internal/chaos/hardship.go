//go:build linux

package chaos

import (
	"context"
	"time"
)

// hardshipLasts is the time in which one needless election is allowed.
const hardshipLasts = 10 * time.Minute

// hardship is N6, D17 and the one core of T5 together, and for as long as the promise is
// made for: an election that comes once in minutes passes those, which last for seconds.
func hardship(ctx context.Context, s *stage) error {
	return s.keepsLeaders(ctx, "network, disks and processor were slow", func() error {
		if err := s.shareOneCore(); err != nil {
			return err
		}
		for _, p := range s.proxies {
			p.set(farAway)
		}
		return s.slowSyncs(ctx, hardshipLasts)
	})
}
