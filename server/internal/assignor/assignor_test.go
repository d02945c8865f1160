package assignor

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/millrace/millrace/segment"
)

type counts = map[segment.TopicID]int32

// randomGroup returns members with arbitrary current assignments, some of them invalid.
func randomGroup(r *rand.Rand, equal bool) ([]Member, counts) {
	partitions, topics := counts{}, 1+r.IntN(5)
	for t := range topics {
		partitions[segment.TopicID{byte(t)}] = r.Int32N(13)
	}
	members := make([]Member, 1+r.IntN(8))
	for i := range members {
		m := Member{ID: fmt.Sprint(r.Uint32()), Current: Assignment{}}
		for t := range topics + 1 {
			id := segment.TopicID{byte(t)}
			if equal || r.IntN(2) == 0 {
				m.Topics = append(m.Topics, id, id)
			}
			for number := range r.Int32N(15) {
				if r.IntN(len(members)) == 0 {
					m.Current[id] = append(m.Current[id], number)
				}
			}
		}
		members[i] = m
	}
	return members, partitions
}

func total(a Assignment) (n int) {
	for _, numbers := range a {
		n += len(numbers)
	}
	return n
}

// adopt makes the assignments current, and returns how many partitions their members lose.
func adopt(members []Member, assignments []Assignment) (lost int) {
	for i := range members {
		for id, numbers := range members[i].Current {
			for _, number := range numbers {
				if !slices.Contains(assignments[i][id], number) {
					lost++
				}
			}
		}
		members[i].Current = assignments[i]
	}
	return lost
}

func TestEveryPartitionHasOneSubscriber(t *testing.T) {
	for _, name := range Names() {
		assign, _ := Named(name)
		for seed := range uint64(500) {
			members, partitions := randomGroup(rand.New(rand.NewPCG(seed, 0)), seed%3 == 0)
			assignments := assign(members, partitions)
			got, want := Assignment{}, Assignment{}
			for i, m := range members {
				for id, numbers := range assignments[i] {
					if !slices.Contains(m.Topics, id) || len(numbers) == 0 || !slices.IsSorted(numbers) {
						t.Fatalf("%s, seed %d: member %d has %v", name, seed, i, assignments[i])
					}
					got[id] = slices.Sorted(slices.Values(append(got[id], numbers...)))
				}
				for _, id := range m.Topics {
					for int32(len(want[id])) < partitions[id] {
						want[id] = append(want[id], int32(len(want[id])))
					}
				}
			}
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("%s, seed %d: assigned %v, want %v", name, seed, got, want)
			}
			if !reflect.DeepEqual(assign(members, partitions), assignments) {
				t.Fatalf("%s, seed %d: a second run gives another result", name, seed)
			}
			if adopt(members, assignments); !reflect.DeepEqual(assign(members, partitions), assignments) {
				t.Fatalf("%s, seed %d: partitions move although nothing has changed", name, seed)
			}
		}
	}
}

func TestUniformIsBalanced(t *testing.T) {
	for seed := range uint64(1000) {
		members, partitions := randomGroup(rand.New(rand.NewPCG(seed, 1)), seed%3 == 0)
		assignments := uniform(members, partitions)
		for from, owned := range assignments {
			for to, m := range members {
				could := slices.ContainsFunc(m.Topics, func(id segment.TopicID) bool { return owned[id] != nil })
				if could && total(owned) > total(assignments[to])+1 {
					t.Fatalf("seed %d: member %d has %v, and member %d %v", seed, from, owned, to, assignments[to])
				}
			}
		}
	}
}

func TestUniformMovesOnlyWhatAJoinOrLeaveNeeds(t *testing.T) {
	for seed := range uint64(500) {
		members, partitions := randomGroup(rand.New(rand.NewPCG(seed, 2)), true)
		adopt(members, uniform(members, partitions))
		all := 0
		for _, n := range partitions {
			all += int(n)
		}
		members = append(members, Member{ID: "new", Topics: members[0].Topics})
		if lost := adopt(members, uniform(members, partitions)); lost != all/len(members) {
			t.Fatalf("seed %d: the join of member %d moved %d of %d partitions", seed, len(members), lost, all)
		}
		if lost := adopt(members[1:], uniform(members[1:], partitions)); lost != 0 {
			t.Fatalf("seed %d: a leave moved %d partitions of the others", seed, lost)
		}
	}
}

func TestUniformSpreadsEachTopic(t *testing.T) {
	a, b := segment.TopicID{1}, segment.TopicID{2}
	both := []segment.TopicID{a, b}
	members := []Member{{Topics: both, Current: Assignment{a: {0, 1, 2, 3}, b: {0, 1, 2, 3}}}, {Topics: both}}
	if got, want := uniform(members, counts{a: 4, b: 4})[1], (Assignment{a: {2, 3}, b: {2, 3}}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestRangeKeepsEqualNumbersTogether(t *testing.T) {
	a, b := segment.TopicID{1}, segment.TopicID{2}
	both := []segment.TopicID{a, b}
	members := []Member{{ID: "1", InstanceID: "z", Topics: both}, {ID: "2", InstanceID: "y", Topics: both}, {ID: "3", Topics: both}}
	want := []Assignment{{a: {5, 6}, b: {5, 6}}, {a: {3, 4}, b: {3, 4}}, {a: {0, 1, 2}, b: {0, 1, 2}}}
	if got := ranges(members, counts{a: 7, b: 7}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// BenchmarkUniform has 1,999 members join one that owns all 20,000 partitions.
func BenchmarkUniform(b *testing.B) {
	for _, subscribed := range []int{100, 10} {
		b.Run(fmt.Sprint(subscribed, " of 100 topics"), func(b *testing.B) {
			r, partitions, members := rand.New(rand.NewPCG(1, 1)), counts{}, make([]Member, 2000)
			for i := range members {
				for _, t := range r.Perm(100)[:subscribed] {
					members[i].Topics = append(members[i].Topics, segment.TopicID{byte(t)})
					partitions[segment.TopicID{byte(t)}] = 200
				}
			}
			adopt(members[:1], uniform(members[:1], partitions))
			for b.Loop() {
				uniform(members, partitions)
			}
		})
	}
}

// BenchmarkUniformManyTopics has a second member join one that owns 50,000 topics.
func BenchmarkUniformManyTopics(b *testing.B) {
	partitions, members := counts{}, make([]Member, 2)
	for t := range 50_000 {
		id := segment.TopicID{byte(t), byte(t >> 8)}
		partitions[id], members[0].Topics = 1, append(members[0].Topics, id)
	}
	adopt(members[:1], uniform(members[:1], partitions))
	members[1].Topics = members[0].Topics
	for b.Loop() {
		uniform(members, partitions)
	}
}
