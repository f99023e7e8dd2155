package config

import (
	"cmp"
	"math"
)

// API has the settings varve.api.* and varve.table.catalog.*.
type API struct {
	Enabled bool // varve.api.enable, or else varve.console.enable
	Erase   bool // varve.api.erase.enable

	Catalog          bool  // varve.table.catalog.enable, or else varve.console.enable
	CatalogRateBytes int64 // varve.table.catalog.rate.bytes
}

// apiOf reads the settings of the APIs. text and number return the value of a setting.
func apiOf(text func(name string) string, number func(name string) int64) API {
	return API{
		Enabled: cmp.Or(text("varve.api.enable"), text("varve.console.enable")) == "true",
		Erase:   text("varve.api.erase.enable") == "true",

		Catalog:          cmp.Or(text("varve.table.catalog.enable"), text("varve.console.enable")) == "true",
		CatalogRateBytes: number("varve.table.catalog.rate.bytes"),
	}
}

func apiTable() []Def {
	return []Def{
		brokerFlag("varve.api.enable", "", false,
			"Whether the broker serves the admin API at varve.http.listen. Not set: as varve.console.enable."),
		brokerFlag("varve.api.erase.enable", "false", false,
			"Whether the admin API erases keys, for users with ALTER on the cluster and DELETE on the topic. Without "+
				"ACLs that is everybody whom the API lets in."),
		brokerFlag("varve.table.catalog.enable", "", false,
			"Whether the broker serves the Iceberg catalog and the files of tables at varve.http.listen. Not set: as "+
				"varve.console.enable."),
		brokerNumber("varve.table.catalog.rate.bytes", Long, "134217728", true, 1<<20, math.MaxInt64,
			"Max bytes per second of table files that a broker sends to query engines."),
	}
}
