// Package compat checks two promises. A program that follows the last release's manual for users keeps
// working, and the data that any release has stored opens whole.
//
// The tests have the build tag compat; make compat runs them. They build the last release from the git
// history, so they need a full clone. Those of connectors also need Linux and PostgreSQL.
//
// # Programs
//
// What the last release offers is listed as statements, each a line of text. Every statement must hold
// for the working tree too, unless the table in breaks_test.go gives a reason.
//
//   - api_test.go lists the Go API of the packages for users.
//   - The files surface_*.go list commands, flags, exit codes, JSON fields, configuration keys, Kafka
//     API versions, HTTP routes and metrics.
//
// # Data
//
//   - folder_test.go opens the zip file that each release has written, which needs no build of that
//     release. The other files folder_*.go each fill and check one part of it. Package cli opens the
//     folder of the first release.
//   - upgrade_test.go lets a release write fresh data, and the working tree take it over.
//     ledger_test.go holds what was written, and compares it with what a broker serves.
//   - floor_test.go does that with three brokers, of which one goes back or is lost. Below the floor of
//     cluster levels, they wait and say why. dev_test.go takes over the directory of "millrace dev --keep".
//   - connectors_test.go hands a running PostgreSQL connector over in the same way.
//
// The last release writes that fresh data. With -release (make compat RELEASE=0.3.0), an older one is
// built to write it, and only that release's zip file is opened.
//
// # Rolling upgrades
//
// rolling_test.go rolls a cluster from the last release forward, back and forward again, and finalizes
// it. The other files rolling_*.go have the loads that run meanwhile, and finalize_test.go has the commands
// and the bad input of finalizing. With -full (make upgrade), it rolls once more with the builds of
// instrumented_test.go, which take metadata snapshots all the time and crash between the steps of
// finalizing.
//
// # Adding a release
//
// Add its row in package released, name it in .ci/run, and empty the table of breaks. Add its new commands
// and routes to the surface, and what it newly stores to the folder. Then let it write its zip file in
// testdata/folders/releases:
//
//	go test -tags compat -run GoldenFolder ./internal/testing/compat -add-folder
package compat
