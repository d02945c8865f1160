// Package top is the logic and the screen of millrace top.
//
// A reader asks the cluster and gives samples. A tracker turns successive samples into a
// [Snapshot], with rates and their history. The model is the Bubble Tea program that shows the
// latest snapshot; it gets samples and the time as messages and does no input or output itself.
// [Run] ties them together, and [Measure] gives one snapshot without a screen.
//
// The package draws with x/ansi and must not import Lip Gloss, which inspects the terminal when it
// is initialized: under tmux every millrace command would begin by running "tmux info".
package top
