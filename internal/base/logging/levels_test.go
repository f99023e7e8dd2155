package logging

import (
	"io"
	"log/slog"
	"strings"
	"testing"
)

// TestRoomsFollowRoot: a room writes at the level of root until it gets its own, and again when
// that is removed. Loggers that were made before a change obey it, too.
func TestRoomsFollowRoot(t *testing.T) {
	var out strings.Builder
	log := New(slog.NewTextHandler(&out, nil))
	levels := LevelsOf(log)
	tier := ForRoom(log, Tiering).With("topic", "orders")
	writes := func(log *slog.Logger, level slog.Level) bool {
		out.Reset()
		log.Log(t.Context(), level, "event")
		return out.Len() > 0
	}

	if writes(tier, slog.LevelDebug) || !writes(tier, slog.LevelInfo) {
		t.Error("a room does not begin at INFO")
	}
	if !strings.HasSuffix(out.String(), " level=INFO msg=event topic=orders\n") {
		t.Errorf("the line is %q", &out)
	}

	levels.Set(Tiering, "DEBUG")
	levels.Set(Root, "FATAL")
	if !strings.Contains(out.String(), `msg="log level changed" logger=root log_level=FATAL`) {
		t.Errorf("the log does not say why it falls silent: %q", &out)
	}
	if !writes(tier, slog.LevelDebug) || writes(log, slog.LevelError) {
		t.Error("a room's own level does not go before that of root")
	}

	levels.Unset(Tiering)
	levels.Set(Root, "WARN")
	if writes(tier, slog.LevelInfo) || !writes(tier, slog.LevelWarn) || levels.Of(Tiering) != "WARN" {
		t.Error("a room does not follow root again")
	}
}

func TestAHiddenLineAllocatesNothing(t *testing.T) {
	log := ForRoom(New(slog.NewJSONHandler(io.Discard, nil)), Server).With("topic", "orders")
	if n := testing.AllocsPerRun(100, func() { log.Debug("event", "partition", 1) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
