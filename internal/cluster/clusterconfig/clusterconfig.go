// Package clusterconfig resolves the settings that hold for a whole cluster.
package clusterconfig

import (
	"varve/internal/config"
	"varve/metadata"
)

// Of returns static with the dynamic defaults and the feature level of im.
func Of(static *config.Broker, im *metadata.Image) *config.Broker {
	return static.WithDynamic(im.BrokerConfigs[metadata.NoBroker], nil).AtLevel(im.FeatureLevel())
}
