// Package volumes tests a real broker process on real file systems that fill up and fail: ext4
// on a loop device, and tmpfs. To mount them takes root and Linux, so the tests have the build
// tag mounts; make storage-torture runs them, or
//
//	go test -tags mounts ./internal/testing/volumes
package volumes
