// Package coordinator runs state machines over the partitions of an internal topic.
package coordinator
