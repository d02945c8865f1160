// Package certs reads the PEM files of TLS, keeps what they hold up to date, and says what is wrong
// with a file or a handshake. It opens no socket.
//
// [Load] reads a set of files once. A [Store] reads them again when asked to:
//
//	store, err := certs.NewStore(certs.InDir(dir), logger)
//	bundle := store.Bundle() // once for each handshake
//	...
//	err = store.Reload() // keeps the old bundle if the files are bad
//
// No error and no log line contains a byte of a file.
package certs
