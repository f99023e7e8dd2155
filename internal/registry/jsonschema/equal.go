package jsonschema

type pair [2]*node

// equal reports whether two subschemas differ only in annotations and spelling. What a dynamic reference means
// depends on the way to it, so those are equal only in whole schemas.
func (c *comparison) equal(x, y *node, whole bool) bool {
	start := pair{x, y}
	if !c.spend(1) || start.differs() {
		return false
	}
	queue, parents := []pair{start}, map[pair]pair{start: {}}
	for ; len(queue) > 0; queue = queue[1:] {
		p := queue[0]
		x, y := p[0], p[1]
		equal, known := c.equals[p]
		if equal || p == (pair{}) {
			continue
		}
		if known || p.differs() || x.dynamicAnchor != "" && !whole || !c.spend(20*(len(x.children)+len(x.anchors))) {
			for ; p != (pair{}); p = parents[p] {
				c.equals[p] = false
			}
			return false
		}
		visit := func(child pair) {
			if _, seen := parents[child]; !seen {
				queue, parents[child] = append(queue, child), p
			}
		}
		for i := range x.children {
			visit(pair{x.children[i], y.children[i]})
		}
		for _, name := range sortedKeys(x.anchors) {
			visit(pair{x.anchors[name], y.anchors[name]})
		}
	}
	for p := range parents {
		c.equals[p] = true
	}
	return true
}

// differs does not look at the children.
func (p pair) differs() bool {
	x, y := p[0], p[1]
	return x == nil || y == nil || x.digest != y.digest || x.arity != y.arity || len(x.anchors) != len(y.anchors)
}
