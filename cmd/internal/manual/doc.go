// Package manual holds the tests of README.md and the pages under docs/. They run the console
// blocks and Go programs against real brokers, check that every other millrace command, flag and
// make target exists, and follow the relative links. docs/contributing.md lists the conventions
// that a page has to follow.
package manual
