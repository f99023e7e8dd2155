// Package scenario tests features through whole brokers and their commands: tiering, restore, erasure, forks, queues
// and the console. It is one package, because each further one would link a broker and start a Postgres.
package scenario
