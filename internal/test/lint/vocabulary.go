package lint

import (
	"go/ast"
	"go/token"
	"strconv"
	"strings"
)

// vocabulary holds the attributes of log messages, each with its meaning. One word has one meaning
// in the whole log, so that an operator's filter on it finds every room.
var vocabulary = map[string]string{
	"error":  "what went wrong, as the code says it",
	"reason": "why something was decided, without anything having failed",
	"hint":   "what the operator can do about it, or that nothing needs doing",

	"not_checked": "kinds of state that a check has left out",
	"can_fence":   "whether the store has the conditional writes that a takeover after a crash needs",

	"topic":     "name of a topic",
	"partition": "number of a partition, or topic-number",
	"log":       "directory name of a partition's log: topic-number",
	"group":     "id of a consumer group",
	"subject":   "name of a subject in the schema registry",
	"shard":     "number of a coordinator shard",
	"client":    "client.id of a connection",
	"producer":  "id of an idempotent or transactional producer",
	"peer":      "address of the other end of a connection",
	"api":       "name of a Kafka API",
	"listener":  "name of a listener",
	"job":       "name of a periodic job",
	"mechanism": "name of a SASL mechanism",
	"principal": "who a client is, such as User:alice",
	"logger":    "name of a logger: root, or a room",
	"log_level": "level of a logger",

	"transactional_id": "transactional.id of a producer",

	"column":   "path of a table's column",
	"old_type": "type that a column had",
	"new_type": "type that a column gets",

	"broker":           "id of a broker",
	"leader":           "id of the broker that leads a partition",
	"replica":          "id of the broker that has a replica",
	"isr":              "ids of the in-sync replicas",
	"replicas":         "ids of all replicas",
	"role":             "what this replica is to its partition",
	"host":             "name or address of a machine",
	"port":             "TCP port",
	"leader_epoch":     "epoch of a partition's leader",
	"broker_epoch":     "epoch of a broker's registration",
	"shard_epoch":      "epoch of a coordinator shard's owner",
	"controller_epoch": "epoch of the controller",

	"offset":         "one offset: where something happened",
	"first_offset":   "the first of a range of offsets",
	"end_offset":     "one beyond the last of a range of offsets",
	"log_start":      "first offset that consumers can read",
	"next_offset":    "first offset of what follows",
	"high_watermark": "one beyond the last offset that consumers can read",
	"log_end_before": "end of a log before it was cut",
	"newest_record":  "time of the newest record, as the record has it",
	"records":        "how many records",

	"path":          "a file or directory",
	"dir":           "a log directory, by path or id",
	"to":            "path that something was moved to",
	"key":           "key of an object in the bucket",
	"bytes":         "a size",
	"max_bytes":     "the limit of that size",
	"bytes_before":  "size before something was rewritten",
	"bytes_after":   "size after it",
	"free_bytes":    "space that is left",
	"missing_bytes": "space that is wanted",
	"backlog_bytes": "what a log directory has yet to upload",
	"position":      "a byte in a file",
	"kept":          "how many records stay",
	"removed":       "how many records go",
	"example":       "one of the things that the message speaks of",

	"partitions": "how many partitions",
	"producers":  "how many producers",
	"topics":     "how many topics",
	"groups":     "how many groups",
	"offsets":    "how many committed offsets",
	"segments":   "how many segments",
	"objects":    "number of objects in the bucket",
	"dirs":       "log directories",
	"dirs_left":  "how many log directories still work",

	"version": "version of the metadata, of a schema, or of a program",
	"took":    "how long something lasted",
	"pause":   "how long until it is tried again",
	"step":    "what of a longer task was under way",
	"pid":     "id of an operating system process",

	"version_before":    "version of the metadata that was known before",
	"moves_running":     "how many moves were running before a round",
	"topics_created":    "how many topics were made",
	"topics_deleted":    "how many topics were deleted",
	"topics_renamed":    "how many topics got another name",
	"topics_configured": "how many topics have other settings",
	"broker_time":       "this machine's clock",
	"database_time":     "Postgres' clock",
	"owner_before":      "what the bucket's owner object said before a restore",
	"session":           "a session of Postgres, as pg_stat_activity has it",

	"panic": "value of a panic",
	"stack": "stack of a panic",
}

// logMethods are the methods of slog.Logger, with the place of the first attribute among their
// arguments.
var logMethods = map[string]int{
	"Debug": 1, "Info": 1, "Warn": 1, "Error": 1,
	"DebugContext": 2, "InfoContext": 2, "WarnContext": 2, "ErrorContext": 2,
	"Log": 3, "With": 0,
}

// checkLogs wants log messages to be short events, and their attributes to come from the
// vocabulary.
func (f *file) checkLogs() {
	if f.test {
		return
	}
	ast.Inspect(f.ast, func(n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		if !ok {
			return true
		}

		method, ok := call.Fun.(*ast.SelectorExpr)
		if !ok || !isLogger(method.X) {
			return true
		}

		first, ok := logMethods[method.Sel.Name]
		if !ok || len(call.Args) < first {
			return true
		}

		if first > 0 {
			f.checkMessage(call.Args[first-1])
		}

		// Attributes are keys and values in turn. Only keys have to be in the vocabulary.
		for i := first; i < len(call.Args); i += 2 {
			f.checkAttribute(call.Args[i])
		}
		return true
	})
}

// isLogger reports whether x is a logger, going by its name.
func isLogger(x ast.Expr) bool {
	name := ""
	switch x := x.(type) {
	case *ast.Ident:
		name = x.Name
	case *ast.SelectorExpr:
		name = x.Sel.Name
	}
	return strings.EqualFold(name, "log") || strings.EqualFold(name, "logger") || name == "slog"
}

// checkMessage bounds the text of an event. What it says of one case belongs in attributes, what to
// do in hint.
func (f *file) checkMessage(x ast.Expr) {
	message, ok := literal(x)
	if ok && len(message) > maxMessage {
		f.report(logMessage, f.line(x.Pos()), "the message has %d characters, of %d: say the event, and the rest in "+
			"attributes and hint", len(message), maxMessage)
	}
}

func (f *file) checkAttribute(x ast.Expr) {
	key, ok := literal(x)
	if ok && vocabulary[key] == "" {
		f.report(logAttribute, f.line(x.Pos()), "the attribute %s is not in the vocabulary of internal/test/lint", key)
	}
}

// literal returns the value of a string literal.
func literal(x ast.Expr) (string, bool) {
	lit, ok := x.(*ast.BasicLit)
	if !ok || lit.Kind != token.STRING {
		return "", false
	}
	value, err := strconv.Unquote(lit.Value)
	return value, err == nil
}
