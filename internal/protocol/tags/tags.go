// Package tags numbers the tagged fields that Millrace adds to Kafka's messages. The handlers write
// them and package admin reads them:
//
//	dir.UnknownTags.Set(tags.LowSpace, []byte(detail))
//
// Brokers and tools of different versions meet, so a number never changes. All are far above
// Kafka's own. A number is unique only within its message.
package tags
