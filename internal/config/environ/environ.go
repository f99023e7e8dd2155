// Package environ carries a command's environment variables in its context, so that commands with
// different environments can run in one process.
package environ

import (
	"context"
	"os"
	"slices"
	"strings"
)

// Vars are variables as os.Environ returns them, NAME=VALUE. Of two with one name the last counts.
type Vars []string

type key struct{}

// With returns a context in which From returns vars, and nothing of the process's environment.
func With(ctx context.Context, vars Vars) context.Context { return context.WithValue(ctx, key{}, vars) }

// From returns the variables that With has put into ctx, or else those of the process.
func From(ctx context.Context) Vars {
	if vars, found := ctx.Value(key{}).(Vars); found {
		return vars
	}
	return os.Environ()
}

// Lookup returns the value of a variable, and whether it is set.
func (v Vars) Lookup(name string) (value string, found bool) {
	for _, entry := range slices.Backward(v) {
		if value, found := strings.CutPrefix(entry, name+"="); found {
			return value, true
		}
	}
	return "", false
}

// Get returns the value of a variable. It is empty if the variable is not set.
func (v Vars) Get(name string) string {
	value, _ := v.Lookup(name)
	return value
}
