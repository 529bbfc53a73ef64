package config

import (
	"maps"
	"strings"

	"sluice.io/sluice/connectors/smt"
)

// TransformConfig returns the properties by which the records of an appended table become its rows.
func (s *Sink) TransformConfig() smt.TransformConfig { return smt.TransformConfigOf(s.tableStages()) }

// StoredChain returns the chain that gives the present properties to rows that were made by another TransformConfig. See smt.NewStored.
func (s *Sink) StoredChain(had smt.TransformConfig, mayBeMasked []string) (*smt.Stored, error) {
	return smt.NewStored(s.tableStages(), had, mayBeMasked)
}

// tableStages returns the input of Chain with what At has chosen for one table, and with the properties that leave out parts of records.
func (s *Sink) tableStages() map[string]string {
	stages := map[string]string{}
	maps.Copy(stages, s.stages)
	if s.destinations != nil {
		stages["silver.partition.by"] = s.Raw["silver.partition.by"]
		stages["silver.keys"] = strings.Join(s.SilverKeys, ",")
	}

	if s.SplitsRecords() {
		stages[AppendSplitKey] = s.Raw[AppendSplitKey]
	}
	if s.EvolveAdd == "ignore" {
		stages["schema.evolution.add"] = s.EvolveAdd
	}
	return stages
}
