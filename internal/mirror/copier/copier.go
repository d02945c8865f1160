// Package copier copies partitions into Millrace with their offsets.
package copier

import "context"

// Copier copies partitions.
type Copier struct{}

// New returns a Copier without topics.
func New(Config) *Copier { return &Copier{} }

// Run copies until ctx ends, and returns its error.
func (c *Copier) Run(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }

// Set names all topics to copy.
func (c *Copier) Set([]Topic) {}

// Progress returns the state of each partition.
func (c *Copier) Progress() map[Partition]Progress { return nil }

// Check returns what a run would find now.
func Check(context.Context, Config, []Topic) (map[Partition]Progress, error) { return nil, nil }
