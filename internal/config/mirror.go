package config

// The settings that make a topic a mirror. Only varve mirror changes them.
const (
	MirrorState  = "varve.mirror.state"
	MirrorOrigin = "varve.mirror.origin"
)

// MirrorPromoted is the one MirrorState in which producers may write.
const MirrorPromoted = "promoted"

// MirrorSources is the broker setting with the directory of client files.
const MirrorSources = "varve.mirror.sources.dir"

// IsReserved reports whether clients may not set a topic setting.
func IsReserved(name string) bool { return name == MirrorState || name == MirrorOrigin }
