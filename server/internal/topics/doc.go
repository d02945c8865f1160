// Package topics creates topics and adds partitions: it checks names and the cluster's limits, and
// places the replicas.
package topics
