package wire

import "iter"

// Distinct yields one entry of a request's list for each key, and whether the key was repeated. As
// in Kafka, which reads such lists into maps, the last entry counts, at the position of the first.
func Distinct[T any, K comparable](list []T, key func(*T) K) iter.Seq2[*T, bool] {
	return func(yield func(*T, bool) bool) {
		last := make(map[K]int, len(list))
		for i := range list {
			last[key(&list[i])] = i
		}
		for i := range list {
			k := key(&list[i])
			j, pending := last[k]
			delete(last, k)
			if pending && !yield(&list[j], j != i) {
				return
			}
		}
	}
}
