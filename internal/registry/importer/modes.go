package importer

import (
	"cmp"

	"varve/internal/registry/catalog"
)

// addModes puts each subject into IMPORT from its first step to its last. The modes of the registry and its contexts
// are never written: other subjects stay in use, and a source that is frozen for the move does not freeze the target.
func (p *planner) addModes() {
	first, last := map[string]int{}, map[string]int{}
	for i, s := range p.steps {
		if _, seen := first[s.scope]; !seen {
			first[s.scope] = i
			p.checkWritable(s.scope)
		}
		last[s.scope] = i
	}

	var steps []step
	for i, s := range p.steps {
		if catalog.IsSubject(s.scope) && first[s.scope] == i {
			steps = append(steps, step{scope: s.scope, mode: catalog.Import})
		}
		steps = append(steps, s)
		if catalog.IsSubject(s.scope) && last[s.scope] == i {
			steps = append(steps, step{scope: s.scope, mode: p.finalMode(s.scope)})
		}
	}
	for _, name := range p.source.Scopes() {
		now, final := p.target.scopes[name].mode, p.finalMode(name)
		if !catalog.IsSubject(name) || now == final {
			continue
		}
		p.noteSetting(name, "mode", string(now), string(final))
		if _, hasSteps := first[name]; !hasSteps {
			steps = append(steps, step{scope: name, mode: final})
		}
	}
	p.steps = steps
}

// finalMode returns a subject's mode in the source, or else in the target. IMPORT is what an interruption has left.
func (p *planner) finalMode(subject string) catalog.Mode {
	for _, mode := range []catalog.Mode{p.source.scopes[subject].mode, p.target.scopes[subject].mode} {
		if mode != "" && mode != catalog.Import {
			return mode
		}
	}
	return ""
}

// checkWritable notes a conflict if a scope is read-only in the target, unless that mode is a copy of the source's.
func (p *planner) checkWritable(name string) {
	own := p.target.scopes[name].mode
	if catalog.IsSubject(name) && own != "" && own == p.source.scopes[name].mode {
		own = catalog.Import
	}
	mode := own
	for _, wider := range []string{contextScope(name), catalog.GlobalScope} {
		inherited := p.target.scopes[wider].mode
		if mode = cmp.Or(mode, inherited); inherited == catalog.ReadOnlyOverride {
			mode = inherited
		}
	}
	if p.target.scopes[""].mode == catalog.ReadOnlyOverride { // reaches all contexts
		mode = catalog.ReadOnlyOverride
	}
	if mode == catalog.ReadOnly || mode == catalog.ReadOnlyOverride {
		p.conflict(name, "its mode here is %s: change that with varve registry mode set", mode)
	}
}
