package inventory

// Matches reports whether name fits one of patterns.
func Matches(name string, patterns ...string) bool { return compile(patterns).MatchString(name) }
