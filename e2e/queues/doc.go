// Package queues tests share groups with real clients, and under faults.
//
//	make test-queues
//	make test-queues FLAGS="-against kafka -run TestClients"
package queues
