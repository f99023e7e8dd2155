package admin

import (
	"slices"
	"testing"

	"github.com/google/uuid"

	"varve/internal/cluster/mirrorstate"
	"varve/internal/config"
	"varve/metadata"
)

func TestAnErasureNamesAMirrorsOtherCopies(t *testing.T) {
	t.Parallel()
	im := &metadata.Image{Topics: map[metadata.TopicID]*metadata.Topic{}, ByName: map[string]*metadata.Topic{}}
	add := func(name string, state mirrorstate.State, origin mirrorstate.Origin) *metadata.Topic {
		origin.Link = "prod"
		topic := &metadata.Topic{ID: uuid.New(), Name: name,
			Configs: map[string]string{config.MirrorState: string(state)}}
		topic.Configs[config.MirrorOrigin] = mirrorstate.Encode(origin)
		im.Topics[topic.ID], im.ByName[name] = topic, topic
		return topic
	}
	orders := add("orders", mirrorstate.Promoted, mirrorstate.Origin{Source: "orders", History: "history.orders"})
	add("history.orders", "", mirrorstate.Origin{Source: "orders"})
	add("orders-old", mirrorstate.Detached, mirrorstate.Origin{Source: "orders"})
	add("payments", mirrorstate.Following, mirrorstate.Origin{Source: "payments"})

	want := []string{"history.orders", "orders-old"}
	if got := otherCopies(im, mirrorstate.TopicOf(orders)); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
