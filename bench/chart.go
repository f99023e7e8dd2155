package main

import (
	"fmt"
	"html"
	"slices"
)

// chart draws two bars for each comparison, as SVG. Each pair has a scale of its own, from zero.
func chart(s section, rows []comparison) []byte {
	const width, left, barWidth, top, rowHeight = 820, 350, 380, 44, 44
	colors := [...]string{"#1f6fb2", "#e0a040"}
	b := beginSVG(width, top+rowHeight*len(rows))
	label := func(x, y int, color, s string) {
		b = fmt.Appendf(b, `<text x="%d" y="%d" fill="%s">%s</text>`+"\n", x, y+11, color, html.EscapeString(s))
	}
	bar := func(x, y, length int, color string) {
		b = fmt.Appendf(b, `<rect x="%d" y="%d" width="%d" height="14" fill="%s"/>`+"\n", x, y, length, color)
	}

	label(12, 12, "#666", "Bars: median. Lines: lowest to highest.")
	for i, name := range []string{"Varve", s.Other} {
		bar(left+90*i, 12, 14, colors[i])
		label(left+90*i+20, 12, "#222", name)
	}
	for n, c := range rows {
		y := top + n*rowHeight
		better := "lower"
		if c.higherIsBetter() {
			better = "higher"
		}
		label(12, y, "#222", c.About)
		label(12, y+16, "#666", c.Figure+", "+better+" is better")

		highest := slices.Max(slices.Concat(c.Varve, c.Other, series{1e-9}))
		scale := func(v float64) int { return int(barWidth * v / highest) }
		for i, values := range []series{c.Varve, c.Other} {
			y, end := y+16*i, left
			if len(values) > 0 {
				end += scale(slices.Max(values))
				bar(left, y, max(1, scale(median(values))), colors[i])
				b = fmt.Appendf(b, `<path d="M%d %dH%d" stroke="#222"/>`+"\n", left+scale(slices.Min(values)), y+7, end)
			}
			label(end+6, y, "#222", values.short())
		}
	}
	return append(b, "</svg>\n"...)
}

func beginSVG(width, height int) []byte {
	return fmt.Appendf(nil, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" `+
		`font-family="sans-serif" font-size="12"><rect width="100%%" height="100%%" fill="#fff"/>`+"\n", width, height)
}
