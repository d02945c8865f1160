// Package costs measures what each interface costs in the working tree and in the last release, on a small and
// a large input, and fails where a count has grown by a tenth.
//
//	make costs
//	make costs ONLY='produce|large/consume'
//	make costs GOALS=1
//	make costs GOALS=erasure
//
// Times vary by more than a regression does, and counts hardly vary. So times are only shown.
//
// Both builds get package probe, by which each of their processes tells its counts. Each build has three
// brokers, and the two take turns at a load. Every turn also checks that its records have arrived.
//
//	figures.go       what is measured, and when it counts as grown
//	table.go         the report
//	costs_test.go    the turns
//	builds_test.go   the two executables
//	rig_test.go      a build's brokers and inputs
//	meter_test.go    reading the counts
//	loads*_test.go   the loads; a new one is a row in the table of loads_test.go
//	goals*_test.go   the goals of erasures and of aggregates; those beside Kafka Streams need Java and Maven
package costs
