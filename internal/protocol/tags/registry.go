package tags

// Registry carries the schema registry's API in an empty IncrementalAlterConfigs. In the request it is
// "METHOD TARGET\n" and the body; in the response, the HTTP status in two bytes and the body.
const Registry uint32 = 10_000
