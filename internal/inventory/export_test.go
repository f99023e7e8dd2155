package inventory

// Matcher returns a function that reports whether a name fits one of patterns.
func Matcher(patterns ...string) func(name string) bool { return compile(patterns).MatchString }
