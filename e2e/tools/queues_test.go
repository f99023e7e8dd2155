//go:build e2e

package tools

import "testing"

// TestShareGroups takes a queue through its life with Kafka's tools.
func TestShareGroups(t *testing.T) {
	const (
		config  = "--entity-type groups --entity-name workers "
		group   = "--group workers "
		consume = group + "--topic jobs --timeout-ms 60000 --formatter-property print.offset=true " +
			"--formatter-property print.delivery=true --max-messages 8"
		reset = group + "--topic jobs --reset-offsets "
	)
	compareOutput(t, []command{
		{tool: "topics", args: "--create --topic jobs --partitions 1"},
		{tool: "console-producer", args: "--topic jobs", input: orders},
		{tool: "configs", args: config + "--alter --add-config share.auto.offset.reset=earliest"},
		{tool: "configs", args: config + "--alter --add-config share.delivery.count.limit=10"},
		{tool: "configs", args: config + "--alter --add-config share.auto.offset.reset=never"},
		{tool: "configs", args: config + "--alter --add-config share.record.lock.duration.ms=2000"},
		{tool: "configs", args: config + "--describe", sorted: true},
		{tool: "configs", args: config + "--describe --all", only: " share.", sorted: true},

		{tool: "console-share-consumer", args: consume + " --release"},
		{tool: "share-groups", args: group + "--describe"},
		{tool: "console-share-consumer", args: consume + " --reject"},
		{tool: "groups", args: "--list"},
		{tool: "groups", args: "--list --share"},
		{tool: "groups", args: "--list --consumer"},
		{tool: "consumer-groups", args: "--list"},
		{tool: "consumer-groups", args: group + "--describe"},
		{tool: "configs", args: "--entity-type groups --describe", sorted: true},
		{tool: "share-groups", args: "--list"},
		{tool: "share-groups", args: "--list --state"},
		{tool: "share-groups", args: "--list --state stable"},
		{tool: "share-groups", args: group + "--describe --state"},
		{tool: "share-groups", args: group + "--describe --members"},
		{tool: "share-groups", args: "--group nobody --describe"},

		{tool: "share-groups", args: reset + "--to-latest --execute"},
		{tool: "share-groups", args: reset + "--to-earliest --dry-run"},
		{tool: "share-groups", args: "--all-groups --describe --verbose"},
		{tool: "share-groups", args: reset + "--to-datetime 2020-01-01T00:00:00.000 --execute"},
		{tool: "share-groups", args: group + "--describe"},
		{tool: "console-share-consumer", args: consume},
		{tool: "share-groups", args: group + "--all-topics --reset-offsets --to-earliest --execute"},
		{tool: "verifiable-share-consumer", args: "--group-id workers --topic jobs --max-messages 8 " +
			"--acknowledgement-mode sync --offset-reset-strategy earliest --verbose"},
		{tool: "share-groups", args: "--group new --topic jobs --reset-offsets --to-earliest --execute"},
		{tool: "share-consumer-perf-test", args: "--group new --topic jobs --num-records 8 --timeout 60000",
			numbers: true},

		{tool: "share-groups", args: group + "--topic nobody --delete-offsets"},
		{tool: "share-groups", args: group + "--topic jobs --delete-offsets"},
		{tool: "share-groups", args: group + "--describe"},
		{tool: "configs", args: config + "--alter --delete-config share.delivery.count.limit"},
		{tool: "share-groups", args: group + "--delete"},
		{tool: "share-groups", args: group + "--delete"},
		{tool: "share-groups", args: "--list"},
	})
}
