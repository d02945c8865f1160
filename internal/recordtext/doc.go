// Package recordtext reads and writes records as lines of JSON, so that the command line and the HTTP
// API agree on them.
package recordtext
