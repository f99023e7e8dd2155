// Package reconcile compares a database that may have lost commits with the reports of brokers, and
// writes back what it lacks.
package reconcile
