// Package buildinfo knows the version of this program.
package buildinfo

import "runtime/debug"

// Build is set by the build (-ldflags "-X main.version=…"). If it is empty, see Version.
var Build string

// Version returns the version that the build set, or else what the go command has recorded,
// or else "unknown".
func Version() string {
	if Build != "" {
		return Build
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown"
	}

	// A build in a clone records the commit. `go install PATH@VERSION` records only that version.
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			return s.Value
		}
	}
	if v := info.Main.Version; v != "" && v != "(devel)" {
		return v
	}
	return "unknown"
}
