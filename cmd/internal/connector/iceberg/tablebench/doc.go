// Package tablebench measures the iceberg connector: its rate and memory beside those of millrace
// consume, and what many commits cost. It needs Linux, Python and 25 GB of disk.
//
//	make bench ONLY=tables
//	make bench ONLY=tables ARGS='-scale 0.1 -run TestRate'
//
// The tests print their figures, and fail only if a program fails or a table has the wrong rows.
package tablebench
