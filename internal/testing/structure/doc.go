// Package structure holds the tests of the source tree's shape: which package may import which, and
// how large files and structs may grow. docs/architecture.md describes the layers.
package structure
