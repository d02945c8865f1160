// Package protocol holds the names on which brokers and their clients agree: of configuration
// keys, internal topics, record headers and software. Package tags below it has the fields that
// Millrace adds to Kafka's messages, and package principals the form of a user's name.
//
// A name belongs here once the SDK, a command or package admin needs it as well as the broker. Add
// a constant to the file of its kind, and use it on both sides; TestNamesAreWrittenOnce finds any
// copy. Programs of different releases meet, so a value never changes.
//
// Nothing here decides or sends anything: that is for packages rules and ops. All three import
// only the standard library, franz-go and each other, so that the SDK links nothing of the broker.
package protocol
