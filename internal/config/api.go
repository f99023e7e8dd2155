package config

import "cmp"

// API has the settings varve.api.*.
type API struct {
	Enabled bool // varve.api.enable, or else varve.console.enable
	Erase   bool // varve.api.erase.enable
}

// apiOf reads the admin API's settings. text returns the value of a setting.
func apiOf(text func(name string) string) API {
	return API{
		Enabled: cmp.Or(text("varve.api.enable"), text("varve.console.enable")) == "true",
		Erase:   text("varve.api.erase.enable") == "true",
	}
}

func apiTable() []Def {
	return []Def{
		brokerFlag("varve.api.enable", "", false,
			"Whether the broker serves the admin API at varve.http.listen. Not set: as varve.console.enable."),
		brokerFlag("varve.api.erase.enable", "false", false,
			"Whether the admin API erases keys, for users with ALTER on the cluster and DELETE on the topic. Without "+
				"ACLs that is everybody whom the API lets in."),
	}
}
