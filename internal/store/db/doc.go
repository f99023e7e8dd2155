// Package db has the connections to Postgres, and runs transactions on them: pools, timeouts,
// retries, COMMIT, LISTEN, and telling an outage from a refusal.
package db
