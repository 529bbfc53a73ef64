// Package classes lists the connector classes of this binary, and finds the one that a configuration names.
package classes

import (
	"fmt"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/eventstore"
	"sluice.io/sluice/worker/gold"
	"sluice.io/sluice/worker/sink"
	"sluice.io/sluice/worker/source/sourceclass"
)

// All are the connector classes of this binary.
var All = append([]class.Class{
	sink.Class,
	gold.Class,
	eventstore.Class,
}, sourceclass.Classes()...)

// Of returns the class that a configuration names, by any of its names.
func Of(props map[string]string, d config.Defaults) (*class.Class, error) {
	name, plugins := props["connector.class"], d.Registry
	if plugins == nil {
		plugins = config.NewRegistry("")
	}
	if p := plugins.Connector(name); p != nil {
		name = p.RunsAs()
	}

	for i := range All {
		if All[i].Name == name {
			return &All[i], nil
		}
	}

	return nil, fmt.Errorf("this node has no connector.class %q; GET /connector-plugins lists the available classes", name)
}

// Parse returns a connector and its class. The error wraps cluster.ErrInvalid.
func Parse(c cluster.Connector, d config.Defaults) (class.Connector, *class.Class, error) {
	of, err := Of(c.Config, d)
	if err != nil {
		return nil, nil, class.Invalidf("%w", err)
	}
	conn, err := of.Parse(c.Named(), d)
	if err != nil {
		return nil, nil, class.Invalidf("%w", err)
	}
	return conn, of, nil
}
