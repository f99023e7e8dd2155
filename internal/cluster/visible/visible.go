// Package visible gives the metadata as clients may see it: without the deleted topics that can be
// restored. Brokers keep replicas of these under hidden names (metadata.IsHidden).
package visible

import (
	"maps"
	"sync/atomic"

	"varve/metadata"
)

// Image returns im without its hidden topics, and im itself if it has none. It takes the time of
// looking at each topic.
func Image(im *metadata.Image) *metadata.Image {
	view := im
	for id, t := range im.Topics {
		if t.IsVisible() {
			continue
		}
		if view == im {
			view = new(*im)
			view.Topics, view.ByName = maps.Clone(im.Topics), maps.Clone(im.ByName)
		}
		delete(view.Topics, id)
		delete(view.ByName, t.Name)
	}
	return view
}

// A Cache remembers the last result of Image. The zero value is ready, and safe for concurrent use.
type Cache struct{ last atomic.Pointer[cached] }

type cached struct{ full, view *metadata.Image }

// Image is the function Image.
func (c *Cache) Image(im *metadata.Image) *metadata.Image {
	last := c.last.Load()
	if last == nil || last.full != im {
		last = &cached{im, Image(im)}
		c.last.Store(last)
	}
	return last.view
}
