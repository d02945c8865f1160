package webhook

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"
	"time"
)

// limitedTo accepts so many requests in each second. Another copy takes a percentage of the seconds.
func limitedTo(random *rand.Rand, perSecond, percentTaken int, refusal outcome) behavior {
	var left int
	var refillAt time.Duration

	return func(_ int, at time.Duration) outcome {
		if at >= refillAt {
			refillAt = at.Truncate(second) + second
			left = perSecond
			if random.IntN(100) < percentTaken {
				left = 0
			}
		}

		if left == 0 {
			return refusal
		}
		left--
		return accepted
	}
}

// mostOvertakers returns by how many places a record was delivered later than it was first sent, at most.
func (s *simulation) mostOvertakers() (most int) {
	for i, record := range s.delivered {
		most = max(most, i-slices.Index(s.firstSent, record))
	}
	return most
}

// tooManyRequests is the response 429, with or without Retry-After.
func tooManyRequests(random *rand.Rand) outcome {
	header := http.Header{"Retry-After": {oneOf(random, "", "1")}}
	return outcomeOfResponse(http.StatusTooManyRequests, header, someTime)
}

func TestRateLimitedRecordsGoFirst(t *testing.T) {
	for name, percentTaken := range map[string]int{"one copy": 0, "two copies": 50} {
		forSeeds(t, name, func(random *rand.Rand) error {
			load := traffic{records: 150, keys: oneOf(random, 0, 20), every: second / 4}
			s := simulate(random, load, 1, limitedTo(random, 1, percentTaken, tooManyRequests(random)))

			// The requests that are open together have no order.
			if most := s.mostOvertakers(); most > 2*defaultConcurrency {
				return fmt.Errorf("a refused record has waited for %d later ones", most)
			}
			return s.check()
		})
	}
}

func TestRecordsThatAlwaysGet429BlockNoOthers(t *testing.T) {
	for name, refused := range map[string][]int{"one": {5}, "two": {5, 6}, "ten": numbers(5, 10, 10)} {
		forSeeds(t, name, func(random *rand.Rand) error {
			load := traffic{records: 300, every: second}
			s := simulate(random, load, 1, up.refusing(tooManyRequests(random), refused...))

			slices.Sort(s.delays)
			median, longest := s.delays[len(s.delays)/2], slices.Max(s.delays)
			if len(s.delivered) != s.records-len(refused) || median > second || longest > minute {
				return fmt.Errorf("%d records are delivered, half within %s and all within %s", len(s.delivered), median, longest)
			}
			return nil
		})
	}
}

func TestACopyThatLosesToAnotherKeepsTrying(t *testing.T) {
	forSeeds(t, "for 40 seconds", func(random *rand.Rand) error {
		endpoint := up.during(0, 40*second, down(tooManyRequests(random)))
		s := simulate(random, traffic{records: 60, every: second / 2}, 1, endpoint)

		if s.now > 45*second {
			return fmt.Errorf("the last record is delivered after %s", s.now)
		}
		return s.check()
	})
}
