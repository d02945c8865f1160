// Package topics creates topics and adds partitions: it checks names and the cluster's limits, and
// places the replicas. It also has the table of the topics that the broker creates for itself.
//
//	creator := topics.NewCreator(deps)
//	orders, failure := creator.Create(ctx, &topics.Spec{Name: "orders", Partitions: 3, Factor: -1})
//	offsets, failure := creator.Ensure(ctx, topics.Offsets)
//
// # Adding an internal topic
//
// Add a row beside [Offsets], with a name without dots, and give the component that uses the topic
// its [Creator.Ensurer]. The row reserves the name, and keeps clients from writing to the topic or
// deleting it. Replication treats the topic as a coordinator's: see [metadata.Topic.HoldsState].
//
// A default dead-letter topic is not a row. It belongs to its users, and counts toward the limits:
// see [Creator.Letters].
package topics
