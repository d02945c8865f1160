// Package serve has the commands that run brokers, server and dev, and generate, which writes the
// files for a deployment.
package serve
