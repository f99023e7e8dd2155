// Package connect chooses the cluster of a command, and connects to it.
//
// Flags.Resolve collects the addresses of brokers, HTTP port, Postgres and registry, and sorts them by source: flag,
// named profile, environment, current profile, default. The first one chooses the cluster. Any other, given or
// discovered, passes Cluster.verify before it is used, which compares cluster ids. So a command with one address makes
// no extra request.
//
// An id may be unavailable: brokers are down, older ones report none over HTTP, and a third-party registry has none.
// Cluster.verifyWithoutID has the rules for that, and docs/cli.md explains them to users.
//
// With --bucket no cluster is chosen: Flags.WithBucket has clients in this process read that bucket.
//
// Commands about one broker's own setup (broker, doctor, healthcheck, config, bucket check) choose no cluster: they
// read their settings as that broker does.
package connect
