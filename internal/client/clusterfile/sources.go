package clusterfile

import "fmt"

// A Source is the text of a file.
type Source struct{ Name, Text string }

// Sources are files that are applied together. The Line of their entries, steps and mistakes runs on from one file to
// the next, as positions do in go/token. Locate returns the file and its own line.
type Sources []Source

// span is more than the last line of a file, whatever ends its lines.
func (s Source) span() int { return len(s.Text) + 2 }

// Locate returns the name of the file that a Line is in, and the line there; 0: not known.
func (all Sources) Locate(position int) (name string, line int) {
	for _, s := range all {
		if position < s.span() {
			return s.Name, position
		}
		position -= s.span()
	}
	return "", 0
}

// Describe returns a mistake after the name of its file and its line.
func (all Sources) Describe(m Mistake) string {
	name, line := all.Locate(m.Line)
	return Mistake{line, m.Text}.In(name)
}

// Parse is the package's Parse for several files. What two of them name is a mistake, as it is within one.
func (all Sources) Parse() (*File, []Mistake) {
	p := &parser{sources: all, lines: map[string]int{}}
	p.file.Brokers.Set = map[string]string{}

	var mistakes []Mistake
	for _, s := range all {
		for _, m := range p.parse(s.Text) {
			mistakes = append(mistakes, Mistake{p.start + m.Line, m.Text})
		}
		p.start += s.span()
	}
	return &p.file, mistakes
}

// place names an earlier Line, for a mistake in the current file.
func (p *parser) place(position int) string {
	name, line := p.sources.Locate(position)
	if position >= p.start {
		return fmt.Sprintf("line %d", line)
	}
	return fmt.Sprintf("%s:%d", name, line)
}
