// Package browsertest drives Chromium through the console of real clusters (make browser-test), and
// holds the checks of its scripts. It is a module of its own, so that users download none of that.
package browsertest
