package assignor

import (
	"cmp"
	"slices"
	"sort"

	"github.com/millrace/millrace/segment"
)

// uniform is the assignor "uniform". It is balanced: no member has a partition that a subscriber
// with two or more partitions fewer could take. It is sticky: members keep what they have unless
// the balance needs it, and with equal subscriptions the fewest possible partitions move.
func uniform(members []Member, partitions map[segment.TopicID]int32) []Assignment {
	topics := subscribedTopics(members, partitions)
	// Topics with few subscribers go first, so that the others can even out the load.
	slices.SortStableFunc(topics, func(a, b *topic) int { return cmp.Compare(len(a.subscribers), len(b.subscribers)) })
	b := &balancer{topics: topics, members: make([]*load, len(members))}
	for i := range members {
		b.members[i] = &load{index: i, subscribes: make([]bool, len(topics)), owns: map[int][]int32{}}
	}
	free := make([][]int32, len(topics))
	for t := range topics {
		free[t] = b.keep(t, members)
	}
	b.sort()
	for t, numbers := range free {
		for _, number := range numbers {
			least := slices.IndexFunc(b.members, func(m *load) bool { return m.subscribes[t] })
			b.give(b.members[least], t, number)
		}
	}
	for b.balance() {
	}
	assignments := emptyAssignments(len(members))
	for _, m := range b.members {
		for t, numbers := range m.owns {
			if slices.Sort(numbers); len(numbers) > 0 {
				assignments[m.index][topics[t].id] = numbers
			}
		}
	}
	return assignments
}

// load is a member's assignment while it is computed. Topics are indexes into balancer.topics.
type load struct {
	index      int // in the assignor's argument
	rank       int // in balancer.members
	total      int
	subscribes []bool
	owns       map[int][]int32
	// topics lists the keys of owns, and cursor is where the next search among them begins.
	topics []int
	cursor int
}

// maxCandidates is how many topics are compared for one move, so that the work does not grow with
// the square of a member's topics.
const maxCandidates = 32

func (m *load) add(t int, number int32) {
	if _, listed := m.owns[t]; !listed {
		m.topics = append(m.topics, t)
	}
	m.owns[t] = append(m.owns[t], number)
	m.total++
}

// topicFor returns a topic of which the member can give a partition to another, or -1. It prefers
// the one in which the two differ most, to spread each topic over the members.
func (m *load) topicFor(to *load) int {
	best, most := -1, 0
	for left, candidates := len(m.topics), 0; left > 0 && candidates < maxCandidates; left-- {
		m.cursor = (m.cursor + 1) % len(m.topics)
		t := m.topics[m.cursor]
		if !to.subscribes[t] || len(m.owns[t]) == 0 {
			continue
		}
		candidates++
		if surplus := len(m.owns[t]) - len(to.owns[t]); best < 0 || surplus > most {
			best, most = t, surplus
		}
	}
	return best
}

// balancer keeps the members in ascending order of their totals, so that with equal subscriptions
// no step searches them.
type balancer struct {
	topics  []*topic
	members []*load
}

// keep leaves the partitions of a topic with their current owners, and returns those without one.
// The members must not be sorted yet.
func (b *balancer) keep(t int, members []Member) (free []int32) {
	topic := b.topics[t]
	owned := make([]bool, topic.partitions)
	for _, i := range topic.subscribers {
		m := b.members[i]
		m.subscribes[t] = true
		for _, number := range members[i].Current[topic.id] {
			if number >= 0 && number < topic.partitions && !owned[number] {
				owned[number] = true
				m.add(t, number)
			}
		}
	}
	for number := range topic.partitions {
		if !owned[number] {
			free = append(free, number)
		}
	}
	return free
}

func (b *balancer) sort() {
	slices.SortStableFunc(b.members, func(x, y *load) int { return cmp.Compare(x.total, y.total) })
	for rank, m := range b.members {
		m.rank = rank
	}
}

// balance moves partitions away from the members with the most, and reports whether it moved any.
// Every move lowers the sum of the squares of the totals, so repeated calls come to an end.
func (b *balancer) balance() (moved bool) {
	for rank := len(b.members) - 1; rank > 0; {
		if b.relieve(b.members[rank]) {
			moved = true
		} else {
			rank--
		}
	}
	return moved
}

// relieve moves one partition to the member with the fewest that can take it, if that improves the
// balance.
func (b *balancer) relieve(from *load) bool {
	for _, to := range b.members {
		if to.total+2 > from.total {
			break
		}
		if t := from.topicFor(to); t >= 0 {
			b.give(to, t, b.take(from, t))
			return true
		}
	}
	return false
}

// give adds a partition to a member. The member first becomes the last of those with its total,
// which keeps the order.
func (b *balancer) give(m *load, t int, number int32) {
	b.swap(m.rank, b.firstWith(m.total+1)-1)
	m.add(t, number)
}

// take is the inverse of give, for the partition of a topic that the member got last.
func (b *balancer) take(m *load, t int) int32 {
	b.swap(m.rank, b.firstWith(m.total))
	numbers := m.owns[t]
	m.owns[t] = numbers[:len(numbers)-1]
	m.total--
	return numbers[len(numbers)-1]
}

// firstWith returns the rank of the first member that has at least that many partitions.
func (b *balancer) firstWith(total int) int {
	return sort.Search(len(b.members), func(rank int) bool { return b.members[rank].total >= total })
}

func (b *balancer) swap(i, j int) {
	b.members[i], b.members[j] = b.members[j], b.members[i]
	b.members[i].rank, b.members[j].rank = i, j
}
