package silver

import (
	"maps"

	"sluice.io/sluice/worker/silver/admin"
)

// withTransformConfigs returns the properties of the table with those by which its next rows are made, and reports whether that is a
// change.
func (m *Merger) withTransformConfigs(properties map[string]string) (map[string]string, bool, error) {
	if !m.Config.Appends() {
		return properties, false, nil
	}

	configs, err := admin.NextTransformConfigs(m.Snap, m.Config.TransformConfig())
	if err != nil {
		return properties, false, err
	}
	if configs == properties[admin.PropTransformConfigs] {
		return properties, false, nil
	}

	properties = maps.Clone(properties)
	properties[admin.PropTransformConfigs] = configs
	return properties, true, nil
}
