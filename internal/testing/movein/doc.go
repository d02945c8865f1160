// Package movein moves from Apache Kafka to Millrace with the built binary, as a user would. Its
// tests have the build tag movein, and those with Kafka need Java and Maven.
//
//	make test-external ONLY=move-in   # under load, with kills, through the cutover
//
// On Linux, this measures the mirror beside MirrorMaker 2:
//
//	go test -tags movein -timeout 2h -v -run TestSpeed ./internal/testing/movein -millrace $PWD/bin/millrace
package movein
