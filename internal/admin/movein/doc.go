// Package movein is varve migrate from-kafka: it copies topics from a running Kafka, so that each
// record keeps its offset.
//
// It fetches batches as they are, appends them to a scratch log as a follower does, and uploads
// that log's sealed segments. The live segments in Postgres are all that it remembers, so it may be
// killed at any moment. The topics are made last, of those segments. Brokers take no part until
// then. docs/internals/design/0010-moving-in.md says why.
package movein
