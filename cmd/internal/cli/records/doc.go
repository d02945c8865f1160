// Package records has the commands that write and read records: produce, consume and topic redrive.
package records
