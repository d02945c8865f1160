// Package debezium compares the PostgreSQL connector with Debezium. Both capture the same database
// into the same broker. The tests have the build tag "debezium".
//
//	make test-postgres ONLY=debezium                # keys, values and events
//	make test-postgres ONLY=debezium ARGS=-update   # also renews the expectations of package pgjson
//
// This compares their speed and memory:
//
//	go test -tags debezium -timeout 1h -v -run TestSpeed ./internal/testing/debezium -millrace $PWD/bin/millrace
//
// To compare another value, add it to samples_test.go and renew the expectations. Where the two
// connectors are meant to differ, differences_test.go says so.
package debezium
