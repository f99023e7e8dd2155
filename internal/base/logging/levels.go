// Package logging gives each room of a broker a logger whose level can be changed while the broker
// runs (KIP-412). A logger only decides whether a line is written, and adds nothing to it.
package logging

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
)

// A Name is that of a logger.
type Name string

// Root is the logger whose level counts for each room that has no level of its own.
const Root Name = "root"

// These are the rooms that write lines.
const (
	Audit       Name = "audit"
	Backup      Name = "backup"
	Cmd         Name = "cmd"
	Commitlog   Name = "commitlog"
	Coordinator Name = "coordinator"
	Ingest      Name = "ingest"
	Membership  Name = "membership"
	Metadata    Name = "metadata"
	Replica     Name = "replica"
	Security    Name = "security"
	Server      Name = "server"
	Tiering     Name = "tiering"
)

// Names returns the names of all loggers, in order.
func Names() []Name {
	return []Name{Audit, Backup, Cmd, Commitlog, Coordinator, Ingest, Membership, Metadata, Replica, Root, Security,
		Server, Tiering}
}

// A Level is one of Kafka's names of levels, such as DEBUG.
type Level string

// thresholds has for each level the lowest line that it lets through. No line is lower than DEBUG
// or higher than ERROR.
var thresholds = map[Level]slog.Level{"TRACE": slog.LevelDebug, "DEBUG": slog.LevelDebug, "INFO": slog.LevelInfo,
	"WARN": slog.LevelWarn, "ERROR": slog.LevelError, "FATAL": slog.LevelError + 1}

// ValidLevels returns all levels, by name.
func ValidLevels() []Level { return slices.Sorted(maps.Keys(thresholds)) }

// Levels has the levels of one broker's loggers. Its methods are safe for concurrent use.
type Levels struct {
	log     *slog.Logger            // writes whatever the levels are
	inForce map[Name]*slog.LevelVar // loggers read these without the mutex

	mu  sync.Mutex
	own map[Name]Level // Root always has one
}

// New returns the logger of room Cmd, at level INFO. ForRoom makes the other loggers of it. All of
// them write to out, whatever level out has itself.
func New(out slog.Handler) *slog.Logger {
	l := &Levels{log: slog.New(out), inForce: map[Name]*slog.LevelVar{}, own: map[Name]Level{Root: "INFO"}}
	for _, name := range Names() {
		l.inForce[name] = new(slog.LevelVar) // INFO
	}
	return slog.New(&filter{out: out, levels: l, lowest: l.inForce[Cmd]})
}

// ForRoom returns a logger that writes as log does, at the level of a room. It returns log itself
// if that does not stem from New.
func ForRoom(log *slog.Logger, room Name) *slog.Logger {
	f, hasLevels := log.Handler().(*filter)
	if !hasLevels {
		return log
	}
	return slog.New(&filter{out: f.out, levels: f.levels, lowest: f.levels.inForce[room]})
}

// LevelsOf returns the levels that log obeys, or nil if log does not stem from New.
func LevelsOf(log *slog.Logger) *Levels {
	if f, hasLevels := log.Handler().(*filter); hasLevels {
		return f.levels
	}
	return nil
}

// Of returns the level of a logger: its own, or else that of Root.
func (l *Levels) Of(name Name) Level {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ofLocked(name)
}

func (l *Levels) ofLocked(name Name) Level {
	if level, hasOwn := l.own[name]; hasOwn {
		return level
	}
	return l.own[Root]
}

// Set gives a logger a level of its own, which must be among ValidLevels.
func (l *Levels) Set(name Name, level Level) {
	l.change(name, func() { l.own[name] = level })
}

// Unset has a room follow Root again. The name must not be Root.
func (l *Levels) Unset(room Name) {
	l.change(room, func() { delete(l.own, room) })
}

// change calls edit under the mutex, and puts the resulting levels in force.
func (l *Levels) change(name Name, edit func()) {
	l.mu.Lock()
	edit()
	for each, lowest := range l.inForce {
		lowest.Set(thresholds[l.ofLocked(each)])
	}
	level := l.ofLocked(name)
	l.mu.Unlock()

	// No level hides this line, so that a reader learns why other lines are missing.
	l.log.Info("log level changed", "logger", name, "log_level", level)
}

// A filter hands on the lines that reach the level of its room.
type filter struct {
	out    slog.Handler
	levels *Levels
	lowest *slog.LevelVar
}

// Enabled implements slog.Handler.
func (f *filter) Enabled(_ context.Context, level slog.Level) bool { return level >= f.lowest.Level() }

// Handle implements slog.Handler.
func (f *filter) Handle(ctx context.Context, r slog.Record) error { return f.out.Handle(ctx, r) }

// WithAttrs implements slog.Handler.
func (f *filter) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &filter{out: f.out.WithAttrs(attrs), levels: f.levels, lowest: f.lowest}
}

// WithGroup implements slog.Handler.
func (f *filter) WithGroup(name string) slog.Handler {
	return &filter{out: f.out.WithGroup(name), levels: f.levels, lowest: f.lowest}
}
