// Package tablebench measures the iceberg connector: its rate and memory beside those of millrace
// consume, and what many commits cost. It needs Linux, Python and 25 GB of disk.
//
//	go test -tags tablebench -timeout 1h -v ./cmd/internal/connector/iceberg/tablebench -millrace $PWD/bin/millrace
//
// With -scale 0.1 it takes a tenth of the data. The tests print their figures, and fail only if a program
// fails or a table has the wrong rows.
package tablebench
