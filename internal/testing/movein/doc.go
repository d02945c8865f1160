// Package movein moves from Apache Kafka to Millrace with the built binary, as a user would. Its
// tests have the build tag movein, and those with Kafka need Java and Maven.
//
//	make test-external ONLY=move-in                               # under load, with kills, through the cutover
//	make bench ONLY=mirror ARGS='-megabytes 1000'   # beside MirrorMaker 2 (Linux)
//	make bench ONLY=copies BASE=/path/to/millrace   # beside another build, without Kafka (Linux)
package movein
