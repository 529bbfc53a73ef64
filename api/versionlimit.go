package api

import "sluice.io/sluice/connectors/config"

// defaultVersionsMax returns the limit of versions that a connector gets unless it sets versions.max, or 0 for none. The property's
// definition cannot tell, since the limit depends on the lake and on other properties.
func (s *Server) defaultVersionsMax(given map[string]*string) int64 {
	props := withName(given)
	delete(props, config.VersionsMaxKey)

	if sink, err := config.Parse(props, s.Defaults); err == nil {
		return sink.Versions.Max
	}
	if gold, err := config.ParseGold(props, s.Defaults); err == nil {
		return gold.Versions.Max
	}
	if store, err := config.ParseEventStore(props, s.Defaults); err == nil {
		return store.Versions.Max
	}

	// A source, or a form that is not complete yet, gets the limit of an ordinary sink in its lake.
	ordinary := map[string]string{"name": "new", "connector.class": config.LakehouseClass, "topics": "new"}
	if lake := config.OwnLake(props); lake != "" {
		ordinary["lake.url"] = lake
	}

	sink, err := config.Parse(ordinary, s.Defaults)
	if err != nil {
		return 0
	}
	return sink.Versions.Max
}
