package tags

// TemporaryIDPrefix begins the transactional ids that their producers use for one run, as millrace
// produce does. Kafka's protocol has no request that gives an id back.
const TemporaryIDPrefix = "millrace-tmp-"
