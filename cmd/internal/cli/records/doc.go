// Package records has the commands that write and read records: produce, consume, and those for dead letters.
package records
