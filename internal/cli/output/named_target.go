package output

import "context"

// A NamedTarget is a Target whose name is known without a connection to a cluster.
type NamedTarget string

// Describe implements Target.
func (t NamedTarget) Describe(context.Context) (string, error) { return string(t), nil }
