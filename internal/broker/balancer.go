package broker

import (
	"time"

	"varve/internal/base/logging"
	"varve/internal/cluster/balancer"
	"varve/membership"
)

// wireBalancer builds the controller's job that moves replicas.
func (b *broker) wireBalancer(node *membership.Node) {
	b.balancer = balancer.New(balancer.Config{Store: b.store, Images: b.publisher, Static: b.cfg,
		ControllerEpoch: node.ControllerEpoch, Now: time.Now, Logger: b.logOf(logging.Membership), Registerer: b.reg})
	b.publisher.OnImage(b.balancer.OnImage)
}
