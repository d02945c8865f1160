// Package emulated runs the README's quick start with the arm64 binary under qemu-user. The tests
// have the build tag emulated; make test-arm64 builds the binary and runs them. They name the
// emulator themselves, so the kernel needs no binfmt handler.
//
// The emulator runs arm64's instructions, but keeps the host's ordering of memory accesses. So it
// cannot show a data race that only a real arm64 processor would expose.
package emulated
