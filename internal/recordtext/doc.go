// Package recordtext reads and writes records as lines of JSON, and reads times as people type them.
//
// It exists so that the command line and the HTTP API agree on both, and no internal directory is
// visible to the two. Programs should use package client instead.
package recordtext
