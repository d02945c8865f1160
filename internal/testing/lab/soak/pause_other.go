//go:build !unix

package soak

import "context"

// pause does nothing on a system without SIGSTOP.
func (s *soak) pause(context.Context, int) error { return nil }
