// Package console is the web console that each broker serves at its HTTP port (docs/console.md).
//
// The console has no rights of its own:
//
//  1. A Gate decides whether a browser gets any page, and whether it may send a password.
//  2. Each request gets a Kafka client of its own, which logs in as the person. So the brokers'
//     ACLs, quotas and audit log apply, and a changed password counts from the next page on.
//  3. Other brokers see that client come from this broker's address. So the console also asks the
//     authorizer with the person's address, before each request to a broker.
//  4. What Kafka's protocol does not tell comes from ClusterFacts and TierFacts. A page shows it
//     only if the person may describe the cluster or the topic.
//
// Pages are rendered here, from the templates in pages. The script in static adds the live tail and
// the time scrubber; all else works without it. Package records reads, searches and copies records.
package console
