package tags

// OwnConfigs on a topic in a DescribeConfigs request asks for only the keys that are set on the topic.
// Kafka responds with all keys.
const OwnConfigs uint32 = 10_000
